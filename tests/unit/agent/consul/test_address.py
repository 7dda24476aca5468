"""The Consul modules take their agent and token from arguments and variables."""

import os
from unittest.mock import Mock

import pytest

from provision.agent import catalog
from provision.agent.consul import api
from provision.agent.consul.address import Address, choose_address
from provision.agent.task import ModuleFailed
from provision.cli.app import run
from tests.consul_agents import EXPECTED, choosing_tasks

VARIABLES = {
    "CONSUL_HTTP_ADDR": "https://[fd00::1]:8501",
    "CONSUL_HTTP_TOKEN": "t",
    "CONSUL_HTTP_SSL_VERIFY": "false",
    "CONSUL_CACERT": "/ca.pem",
}


@pytest.fixture(autouse=True)
def without_variables(monkeypatch):
    for name in [name for name in os.environ if name.startswith("CONSUL_")]:
        monkeypatch.delenv(name)


def test_tasks_reach_the_agent_that_they_choose(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with choosing_tasks() as (tasks, received):
        (tmp_path / "site.yml").write_text(f"- {{hosts: all, gather_facts: no, tasks: {tasks}}}")
        assert run(["play", "site.yml", "-i", "here,", "-c", "local"]) == 0
    assert received == EXPECTED


@pytest.mark.parametrize(
    ("module", "args", "expected"),
    [
        ("consul_session", {}, ("fd00::1", 8501, "https", "t", False, "/ca.pem")),
        (
            "consul_session",
            {"host": "[::1]", "validate_certs": True, "ca_path": "/own.pem"},
            ("::1", 8501, "https", "t", True, "/own.pem"),
        ),
        ("consul_acl_bootstrap", {}, ("fd00::1", 8501, "https", None, False, "/ca.pem")),
        ("consul", {"service_name": "s"}, ("localhost", 8500, "http", "t", True, None)),
    ],
)
def test_modules_read_the_variables_that_they_inherit(monkeypatch, module, args, expected):
    for name, value in VARIABLES.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setattr(api, "Consul", client := Mock())
    api.connect(catalog.spec(module).validate(args))
    client.assert_called_once_with(*expected)


def test_the_default_is_the_local_agent_with_verified_certificates(monkeypatch):
    monkeypatch.setattr(api, "Consul", client := Mock())
    api.connect(catalog.spec("consul_session").validate({}))
    client.assert_called_once_with(*Address("localhost", 8500, "http"), None, True, None)


@pytest.mark.parametrize(
    "url",
    ["unix:///secret", "a:secret@b", "a:secret", "a/secret", "a?secret", "a secret", ":1", "[::1"],
)
def test_an_invalid_address_is_refused_without_showing_it(url):
    with pytest.raises(ModuleFailed, match=r"in CONSUL_HTTP_ADDR: it .*; set url") as error:
        choose_address({}, {"CONSUL_HTTP_ADDR": url})
    assert "secret" not in error.value.message


def test_a_token_with_a_line_break_is_refused_without_showing_it(monkeypatch):
    monkeypatch.setenv("CONSUL_HTTP_TOKEN", "secret\n")
    with pytest.raises(ModuleFailed, match="line break") as error:
        api.connect(catalog.spec("consul_session").validate({}))
    assert "secret" not in error.value.message
