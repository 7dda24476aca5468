"""The programs with which the consul role reads an existing Consul and compares configurations."""

import json
import sys
from pathlib import Path
from types import ModuleType, SimpleNamespace
from typing import Any

import pytest

from tests.unit.roles.test_consul import ROLE, rendered

KEY = "k" * 43 + "="
HANDMADE = """\
// by hand
datacenter = "fra1"  # a comment with "quotes" and {braces}
/* server = false */
server = true
retry_join = ["a", "b",]
bind_addr = "{{ GetInterfaceIP \\"eth0\\" }}"
ports { grpc = 8502 }
ports = { dns = 8600 }
service "web" {
  check { args = ["curl", "http://localhost/#top"] }
}
note = <<-END
  data_dir = "/not/this"
  END
"""


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    """Load the programs, with a folder in place of the node's root directory."""
    modules = {}
    for name in ("hcl", "agent", "service", "adoption"):
        source = (ROLE / "files" / "node" / f"{name}.py").read_text()
        for folder in ("/etc/", "/run", "/usr/", "/var/"):
            source = source.replace(f'"{folder}', f'"{tmp_path}{folder}')
        modules[name] = ModuleType(name)
        monkeypatch.setitem(sys.modules, name, modules[name])
        exec(compile(source, name, "exec"), vars(modules[name]))
    for folder in ("etc/consul.d", "etc/systemd/system", "run/consul", "var/lib"):
        (tmp_path / folder).mkdir(parents=True)
    # The node's `consul validate` accepts everything, and its program is the right one.
    monkeypatch.setattr(modules["agent"], "run", lambda *_: SimpleNamespace(returncode=0))
    monkeypatch.setattr(modules["adoption"], "_obstacles_of_program", lambda old: ())
    return SimpleNamespace(**modules, root=tmp_path)


def stopped_agent(node: SimpleNamespace, config: str, *flags: str, gossip_log: str = "") -> Any:
    """Return an agent with one configuration file, a gossip key, and data."""
    serf = node.root / "data" / "serf"
    serf.mkdir(parents=True, exist_ok=True)
    (serf / "local.keyring").write_text(json.dumps([KEY]))
    (serf / "local.snapshot").write_text(gossip_log)
    node.agent.CONFIG.write_text(config)
    argv = ["consul", "agent", "-config-dir", str(node.agent.CONFIG_DIRECTORY), *flags]
    return node.agent.Agent([*argv, f"-data-dir={serf.parent}"], "consul.service")


def inspect(node: SimpleNamespace, found_agent: Any, **declared: Any) -> dict[str, Any]:
    node.agent.find = lambda data_dir: [found_agent]
    defaults = {"name": "n1", "address": "10.0.0.1", "is_server": True, "nodes": ["n1", "n2"]}
    return dict(node.adoption.inspect(**defaults | declared, data_dir="/var/lib/consul"))


def test_settings_are_read_from_files_and_the_command_line(node: SimpleNamespace) -> None:
    agent = stopped_agent(node, HANDMADE, "-node", "n1", "-ui", "--datacenter=ams1")
    assert agent.unreadable == []
    assert agent.data_dir == str(node.root / "data")
    assert agent.block("ports") == {"grpc": 8502, "dns": 8600}
    assert agent.block("service", "web", "check") == {"args": ["curl", "http://localhost/#top"]}
    names = ("datacenter", "node_name", "server", "retry_join")
    assert [agent.settings[name] for name in names] == ["ams1", "n1", True, ["a", "b"]]


def test_other_settings_keep_their_text(node: SimpleNamespace) -> None:
    replaced = frozenset(["datacenter", "server", "retry_join", "bind_addr"])
    assert node.hcl.without(HANDMADE, replaced) == HANDMADE[HANDMADE.index("ports {") :]
    rest = node.hcl.without('{"server": true, "recursors": ["192.0.2.1"]}', replaced)
    assert json.loads(rest) == {"recursors": ["192.0.2.1"]}
    assert node.hcl.without("server = true # nothing else", replaced) == ""


@pytest.mark.parametrize("text", ['encrypt = "secret', "acl {", "= secret", "a = [1 }", '{"a": '])
def test_a_syntax_error_does_not_quote_the_file(node: SimpleNamespace, text: str) -> None:
    (reason,) = stopped_agent(node, text).unreadable
    assert "cannot be read" in reason and "secret" not in reason.partition("cannot")[2]


@pytest.mark.parametrize("text", ["", "\0" * 40, 'x\x01{"\x12'])
def test_a_damaged_configuration_is_the_roles_if_join_hcl_exists(
    node: SimpleNamespace, text: str
) -> None:
    assert not stopped_agent(node, text).is_own
    node.agent.JOIN.write_text("")
    assert inspect(node, stopped_agent(node, text))["origin"] == "own"
    assert not stopped_agent(node, HANDMADE).is_own


def test_a_plain_agent_can_be_adopted_and_its_key_stays_secret(node: SimpleNamespace) -> None:
    log = "alive: n1 10.0.0.1:8301\nalive: old 10.0.0.9:8301\nnot-alive: old\nclock: 3\n"
    found = inspect(node, stopped_agent(node, HANDMADE, "-node=n1", gossip_log=log))
    assert (found["origin"], found["obstacles"]) == ("foreign", [])
    assert KEY not in json.dumps(found)
    assert node.adoption.gossip_key("") == {"key": KEY}


@pytest.mark.parametrize(
    ("config", "declared", "words"),
    [
        ("acl = { enabled = true }", {}, "its own ACLs"),
        ('ca_file = "/ca.pem"', {}, "its own TLS"),
        ("tls { defaults { verify_outgoing = true } }", {}, "its own TLS"),
        ('retry_join_wan = ["far"]', {}, "federated"),
        ('client_addr = "0.0.0.0"', {}, "opens its API"),
        ("ports { http = 80 }", {}, "ports.http to 80"),
        ('domain = "example"', {}, "domain"),
        ("", {"name": "web-1"}, "n1=USER@HOST"),
        ("", {"is_server": False}, "declared as a worker"),
        ("", {"address": "10.9.9.9"}, "its address is 10.0.0.1"),
        ("", {"nodes": ["n1"]}, "not listed: n2"),
    ],
)
def test_an_obstacle_is_named(
    node: SimpleNamespace, config: str, declared: dict[str, Any], words: str
) -> None:
    log = "alive: n1 10.0.0.1:8301\nalive: n2 10.0.0.2:8301\n"
    agent = stopped_agent(node, config, "-server", "-node=n1", gossip_log=log)
    (obstacle,) = inspect(node, agent, **declared)["obstacles"]
    assert words in obstacle


@pytest.mark.parametrize("version", ["1.8.7", "2.0.3"])
@pytest.mark.parametrize("host", ["n1", "n4"])
@pytest.mark.parametrize("stage", range(4))
def test_the_stage_is_read_from_the_settings(
    node: SimpleNamespace, version: str, host: str, stage: int
) -> None:
    if stage:
        (node.agent.CONFIG_DIRECTORY / "tls").mkdir()
        (node.agent.CONFIG_DIRECTORY / "tls" / "ca.pem").touch()
    config = "# security stage 1\n" + rendered(version, stage, host).partition("\n")[2]
    found = inspect(node, stopped_agent(node, config))
    assert (found["origin"], found["stage"]) == ("own", stage)


def start(node: SimpleNamespace, config: str) -> None:
    """Let an agent start with a configuration, later than any change of the test."""
    node.agent.CONFIG.write_text(config)
    node.service._start_time = lambda: 2**62


def prepare(node: SimpleNamespace, config: str, data_dir: str = "") -> dict[str, Any]:
    return dict(node.service.prepare({str(node.agent.CONFIG): config}, data_dir, check=False))


def test_comments_and_settings_for_the_first_start_need_no_restart(node: SimpleNamespace) -> None:
    start(node, '# old\nserver = true\nbootstrap_expect = 3\nretry_join = [\n  "a",\n]\n')
    new = '# new\nserver   = true\ngossip_wan {\n  gossip_interval = "100ms"\n}\n'
    assert not prepare(node, new)["outdated"]


def test_an_interrupted_run_still_needs_its_restart_and_can_be_rolled_back(
    node: SimpleNamespace,
) -> None:
    start(node, 'log_level = "INFO"\n')
    for _ in range(2):
        assert prepare(node, 'log_level = "DEBUG"\n')["outdated"]
        node.agent.CONFIG.write_text('log_level = "DEBUG"\n')
    assert node.service.roll_back(has_failed=False)["changed"]
    assert node.agent.CONFIG.read_text() == 'log_level = "INFO"\n'
    assert not prepare(node, 'log_level = "INFO"\n')["outdated"]


def test_a_new_data_directory_needs_the_data(node: SimpleNamespace) -> None:
    old, new = stopped_agent(node, "").data_dir, node.root / "new"
    assert f"would start empty in {new}" in prepare(node, f'data_dir = "{new}"', old)["problem"]
    Path(old).rename(new)
    assert "problem" not in prepare(node, f'data_dir = "{new}"', old)


def test_an_original_is_never_overwritten(node: SimpleNamespace) -> None:
    results = []
    for text in ("first", "first", "second"):
        node.agent.CONFIG.write_text(text)
        results.append(node.service.keep_originals([str(node.agent.CONFIG)])["changed"])
    assert results == [True, False, True]
    copies = sorted(node.service.ORIGINALS.rglob("consul.hcl*"))
    assert [copy.read_text() for copy in copies] == ["first", "second"]
    assert all(copy.stat().st_mode & 0o077 == 0 for copy in copies)


def test_the_token_for_files_needs_no_restart(node: SimpleNamespace) -> None:
    node.agent.STARTED.touch()
    assert not node.service.prepare({}, "", check=False)["outdated"]
    (node.agent.CONFIG_DIRECTORY / "00-provision-token.hcl").write_text("acl {}")
    assert not node.service.prepare({}, "", check=False)["outdated"]


def test_only_registration_tokens_are_renewed(node: SimpleNamespace) -> None:
    old, users, new = (letter * 36 for letter in "abc")
    node.service.describe = {old: "provision: registration n1 (1234)", users: "shop"}.get
    (node.root / "checks" / "state").mkdir(parents=True)
    files = [node.root / "checks" / token for token in (old, users)]
    for file in files:
        file.write_text(f'{{"Token":"{file.name}"}}')
    assert node.service.renew_registrations(str(node.root), new) == {"changed": True}
    assert [json.loads(file.read_text())["Token"] for file in files] == [new, users]
    assert node.service.renew_registrations(str(node.root), new) == {"changed": False}
