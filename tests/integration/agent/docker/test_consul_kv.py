"""Test consul_kv with a real Consul agent."""

import json

import pytest

from tests.waiting import eventually

from . import consul

pytestmark = pytest.mark.node

UNIT = "provision-test-consul"
PORT = 18500


@pytest.fixture(scope="module")
def kv(docker_nodes, call):
    """Provide a function that runs consul_kv on a node with a separate Consul agent."""
    node = docker_nodes[0]
    consul.start(call, node, UNIT, PORT, "-dev")

    def run_module(check=False, diff=False, **args):
        return call(node, "consul_kv", check=check, diff=diff, port=PORT, host="127.0.0.1", **args)

    eventually(
        lambda: run_module(key="ready", value="yes"), accept=lambda ready: "failed" not in ready
    )
    yield consul.ConsulModules(run_module, node)
    consul.stop(call, node, UNIT)


def test_keys_are_written_read_and_deleted(kv):
    assert kv(key="t/one", value="x", check=True)["changed"]
    assert kv(key="t/one")["data"] is None
    written = kv(key="t/one", value="naïve", diff=True)
    assert written["changed"]
    assert written["diff"] == {"before": {"value": None}, "after": {"value": "naïve"}}
    assert written["data"]["Value"] == "naïve"
    assert written["index"] == written["data"]["ModifyIndex"]
    assert not kv(key="t/one", value="naïve")["changed"]
    assert kv(key="t/one")["data"]["Value"] == "naïve"
    assert kv(key="t/one", state="absent", check=True)["changed"]
    deleted = kv(key="t/one", state="absent")
    assert deleted["changed"]
    assert deleted["data"]["Value"] == "naïve"
    assert not kv(key="t/one", state="absent")["changed"]


def test_flags_are_kept_unless_they_are_given(kv):
    kv(key="t/flags", value="1", flags=42)
    assert kv(key="t/flags", value="2")["data"]["Flags"] == 42
    assert kv(key="t/flags", value="2", flags=7)["changed"]
    assert not kv(key="t/flags", value="2", flags=7)["changed"]


def test_check_and_set_refuses_an_outdated_index(kv):
    kv(key="t/cas", state="absent")
    first = kv(key="t/cas", value="1", cas=0)
    assert first["changed"]
    refused = kv(key="t/cas", value="2", cas=0)
    assert not refused["changed"]
    assert refused["data"]["Value"] == "1"
    assert "cas" in refused["msg"]
    assert kv(key="t/cas", value="2", cas=first["index"])["changed"]
    assert kv(key="t/cas")["data"]["Value"] == "2"


def test_keys_with_a_prefix_are_listed_and_deleted(kv):
    for name in ("a", "b c"):
        kv(key=f"t/prefix/{name}", value=name)
    entries = kv(key="t/prefix/", recurse=True)["data"]
    assert {entry["Key"]: entry["Value"] for entry in entries} == {
        "t/prefix/a": "a",
        "t/prefix/b c": "b c",
    }
    assert kv(key="t/prefix/", recurse=True, state="absent")["changed"]
    assert kv(key="t/prefix/", recurse=True)["data"] == []
    assert not kv(key="t/prefix/", recurse=True, state="absent")["changed"]


def test_a_lock_is_acquired_and_released_by_its_session(kv, call):
    url = f"http://127.0.0.1:{PORT}/v1/session/create"
    code = (
        "import urllib.request as u; "
        f"print(u.urlopen(u.Request('{url}', method='PUT')).read().decode())"
    )
    session = json.loads(call(kv.node, "shell", cmd=f'python3 -c "{code}"')["stdout"])["ID"]
    lock = {"key": "t/lock", "value": "me", "session": session}
    assert kv(state="acquire", **lock)["data"]["Session"] == session
    assert not kv(state="acquire", **lock)["changed"]
    refused = kv(state="acquire", **dict(lock, session="00000000-0000-0000-0000-000000000000"))
    assert refused["failed"]
    assert session in refused["msg"]
    assert kv(state="release", **lock)["changed"]
    assert not kv(state="release", **lock)["changed"]


def test_a_missing_agent_is_reported_without_the_token(kv, call):
    failed = call(kv.node, "consul_kv", key="x", port=9, token="very-secret-token")
    assert failed["failed"]
    assert "systemctl status consul" in failed["msg"]
    assert "very-secret-token" not in str(failed)
