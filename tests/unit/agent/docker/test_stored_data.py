"""Test the secrets and configs of a swarm."""

import hashlib

import pytest

from provision.agent.docker import stored_data
from provision.agent.modules import docker_config, docker_secret
from provision.agent.task import ModuleTask


@pytest.mark.parametrize("before", [None, "golang"])
@pytest.mark.parametrize("after", [None, "golang"])
def test_another_template_driver_replaces_a_config(fake, monkeypatch, before, after):
    spec = {"Name": "c_v1", "Labels": {"ansible_key": hashlib.sha224(b"x").hexdigest()}}
    templating = {"Templating": {"Name": before}} if before else {}
    fake.answers["GET", "/configs"] = (200, [{"ID": "1", "Spec": {**spec, **templating}}])
    monkeypatch.setattr(stored_data, "require_manager", lambda engine: None)
    args = {"name": "c", "data": "x", "rolling_versions": True, "docker_host": fake.host}
    args = docker_config.SPEC.validate({**args, "template_driver": after})
    assert docker_config.run(ModuleTask(args, True, False, b""))["changed"] == (before != after)


def test_versions_of_a_longer_name_are_not_removed(fake, monkeypatch):
    fake.answers["GET", "/configs"] = (200, [{"ID": "1", "Spec": {"Name": "app_vault_v3"}}])
    monkeypatch.setattr(stored_data, "require_manager", lambda engine: None)
    args = {"name": "app", "state": "absent", "rolling_versions": True, "docker_host": fake.host}
    task = ModuleTask(docker_config.SPEC.validate(args), True, False, b"")
    assert not docker_config.run(task)["changed"]


def test_only_force_replaces_a_secret_of_another_client(fake, monkeypatch):
    fake.answers["GET", "/secrets/s"] = (200, {"ID": "1", "Spec": {"Name": "s"}})
    monkeypatch.setattr(stored_data, "require_manager", lambda engine: None)
    for force in (False, True):
        args = {"name": "s", "data": "x", "force": force, "docker_host": fake.host}
        task = ModuleTask(docker_secret.SPEC.validate(args), True, False, b"")
        assert docker_secret.run(task)["changed"] == force


def test_a_name_that_begins_several_ids_is_missing(fake, monkeypatch):
    fake.answers["GET", "/configs/a"] = (
        400,
        {"message": "config a is ambiguous (2 matches found)"},
    )
    monkeypatch.setattr(stored_data, "require_manager", lambda engine: None)
    args = docker_config.SPEC.validate({"name": "a", "data": "x", "docker_host": fake.host})
    assert docker_config.run(ModuleTask(args, True))["changed"]
