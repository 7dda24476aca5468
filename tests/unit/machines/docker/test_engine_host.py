"""Inspect the host of a remote Engine. A real one would need AppArmor and a low inotify limit."""

from unittest.mock import Mock

import pytest

from provision.errors import MachineError
from provision.machines.docker.engine_host import EngineHost


@pytest.fixture
def engine():
    engine = Mock()
    engine.client.api.create_host_config = dict
    engine.client.api.create_container.return_value = {"Id": "probe"}
    return engine


def test_the_container_that_raises_the_inotify_limit_is_unconfined(engine):
    engine.client.api.attach.return_value = [b"inotify 1024\nCapBnd: ff\n"]
    assert EngineHost.remote(engine, "image") == EngineHost(0xFF, [], modules=True)
    config = engine.client.api.create_container.call_args.kwargs["host_config"]
    assert config["security_opt"] == ["apparmor=unconfined"]


def test_a_limit_that_stays_low_is_reported(engine):
    engine.client.api.attach.return_value = [b"sh: Permission denied\ninotify 128\nCapBnd: ff\n"]
    assert "max_user_instances is 128" in EngineHost.remote(engine, "image").warning


def test_a_refused_container_is_reported(engine):
    engine.client.api.create_container.side_effect = MachineError("denied by a plugin")
    assert "denied by a plugin" in EngineHost.remote(engine, "image").warning
