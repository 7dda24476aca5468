"""provision finds the logins that `docker` finds, and a broken helper stops no build."""

import base64
import json
import os
from unittest.mock import Mock

import docker
import pytest

from provision.agent.docker.registries import (
    DOCKER_HUB,
    Credentials,
    all_logins,
    default_path,
    find_login,
)
from provision.agent.task import ModuleFailed
from provision.machines.docker.engine import Engine
from provision.stacks import builds

HOST = "registry.example.com"
ANSWER = (
    'case $1 in list) echo \'{"%s": "a"}\';; *) echo \'{"Username":"a","Secret":"kept"}\';; esac'
)


def auths(password):
    return {"auths": {HOST: {"auth": base64.b64encode(f"a:{password}".encode()).decode()}}}


@pytest.fixture
def configure(tmp_path, monkeypatch):
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.delenv("DOCKER_AUTH_CONFIG", raising=False)
    scripts = {"expired": "exit 1", "confused": "echo secret"}
    scripts |= dict.fromkeys(("secretservice", "osxkeychain"), ANSWER % HOST)
    for name, script in scripts.items():
        (tmp_path / f"docker-credential-{name}").write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / f"docker-credential-{name}").chmod(0o755)
    return lambda config: (tmp_path / "config.json").write_text(json.dumps(config))


@pytest.mark.parametrize(
    ("config", "variable", "password"),
    [
        (auths("file"), json.dumps(auths("variable")), "variable"),
        (auths("file"), "{invalid", "file"),
        (auths("file"), '{"auths": {"other.example.com": {}}}', "file"),
        ({"auths": {HOST: {"username": "a", "password": "plain"}}}, "", "plain"),
        (auths("file") | {"credsStore": "expired", "credHelpers": {HOST: ""}}, "", "file"),
        ({}, "", "kept"),
    ],
)
def test_the_login_is_that_of_docker(configure, monkeypatch, config, variable, password):
    configure(config)
    monkeypatch.setenv("DOCKER_AUTH_CONFIG", variable)
    assert find_login(HOST) == all_logins()[HOST] == {"username": "a", "password": password}


def test_the_module_that_logs_in_sees_only_its_file(configure, monkeypatch):
    monkeypatch.setenv("DOCKER_AUTH_CONFIG", json.dumps(auths("variable")))
    assert Credentials(default_path()).get(HOST) is None


def test_the_output_of_a_confused_helper_is_not_repeated(configure):
    configure({"credsStore": "confused"})
    with pytest.raises(ModuleFailed, match=r"printed no JSON object$"):
        find_login(HOST)


@pytest.mark.parametrize("helper", ["expired", "confused", "uninstalled"])
@pytest.mark.parametrize("key", ["credsStore", "credHelpers"])
def test_the_sdk_builds_and_pulls_despite_a_broken_helper(configure, monkeypatch, helper, key):
    configure({key: helper if key == "credsStore" else {DOCKER_HUB: helper}})
    monkeypatch.setenv("DOCKER_AUTH_CONFIG", json.dumps(auths("variable")))
    monkeypatch.setattr(docker.APIClient, "version", lambda *_, **__: {"ApiVersion": "1.44"})
    monkeypatch.setattr(docker.APIClient, "send", send := Mock())
    api = Engine({"engine": "unix:///unused"}).client.api
    api.pull("debian:13", stream=True)
    assert "X-Registry-Auth" not in send.call_args.args[0].headers
    api.build(path=os.environ["DOCKER_CONFIG"])
    header = send.call_args.args[0].headers["X-Registry-Config"]
    assert json.loads(base64.urlsafe_b64decode(header))[HOST]["password"] == "variable"


def test_a_build_on_a_manager_finds_no_login(configure, monkeypatch):
    monkeypatch.setenv("DOCKER_AUTH_CONFIG", json.dumps(auths("variable")))
    with builds._without_logins(os.environ) as variables:
        monkeypatch.setattr(os, "environ", variables)
        assert all_logins() == {}


def test_the_classic_builder_of_a_manager_gets_no_login(configure, monkeypatch, tmp_path):
    monkeypatch.setenv("DOCKER_AUTH_CONFIG", json.dumps(auths("variable")))
    monkeypatch.setattr("provision.agent.docker.build.read_progress", Mock())
    engine = Mock()
    build = Mock(context=tmp_path, dockerfile="Dockerfile", args={}, labels={})
    builds._run_classic(engine, "node-1", build, "shop:1")
    assert engine.waiting().request.call_args.args[-1] == {"Content-Type": "application/x-tar"}
