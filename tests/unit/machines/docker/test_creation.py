"""Create a container while the Engine is still processing a request from a killed command."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from provision.errors import MachineError
from provision.machines.docker import driver, node
from provision.machines.docker.engine_host import EngineHost
from provision.machines.docker.node import NodePlan
from provision.machines.driver import ClusterSpec, MachineSpec

NAME_IN_USE = (
    'cannot create n1: Conflict. The container name "/n1" is already in use by container "abc"'
)
BEING_REMOVED = "cannot remove n1: removal of container abc is already in progress"
VOLUME_IN_USE = "cannot remove volume n1-docker: remove n1-docker: volume is in use - [abc]"
CONTAINER: Any = SimpleNamespace(name="n1")
ENGINE: Any = None


class FakeCreation:
    """Create a container on an Engine that refuses until `_clear` is called."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, error: str) -> None:
        self.error, self.cleared = error, 0
        monkeypatch.setattr("provision.machines.docker.volumes.ensure", self._renew)
        monkeypatch.setattr(driver, "start_new", lambda engine, plan, progress: CONTAINER)

    def _renew(self, engine: Any, cluster: Any, spec: Any) -> None:
        if not self.cleared:
            raise MachineError(self.error)

    def run(self) -> Any:
        cluster = ClusterSpec("lab", Path("/lab"), "key", Path("/key"))
        spec = MachineSpec("n1", 1, cpus=1, memory=512)
        host = EngineHost(None, (), modules=False)
        plan = NodePlan(cluster, spec, "image", "net", "10.0.0.11", "no", host, None, False)
        return driver.new_container(ENGINE, plan, lambda machine, line: None, self._clear)

    def _clear(self) -> None:
        self.cleared += 1


@pytest.mark.parametrize("error", [NAME_IN_USE, VOLUME_IN_USE, BEING_REMOVED])
def test_the_container_of_a_killed_command_is_replaced(
    monkeypatch: pytest.MonkeyPatch, error: str
) -> None:
    creation = FakeCreation(monkeypatch, error)
    assert creation.run() is CONTAINER
    assert creation.cleared == 1


def test_a_name_that_stays_in_use_is_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(driver, "REQUEST_TIMEOUT", -1.0)
    with pytest.raises(MachineError, match="already in use by container"):
        FakeCreation(monkeypatch, NAME_IN_USE).run()


def test_other_errors_are_not_retried(monkeypatch: pytest.MonkeyPatch) -> None:
    creation = FakeCreation(monkeypatch, "cannot create n1: no space left on device")
    with pytest.raises(MachineError, match="no space left"):
        creation.run()
    assert creation.cleared == 0


def test_a_name_conflict_does_not_count_as_a_failure_of_privileged_mode(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def start(engine: Any, plan: NodePlan, *, privileged: bool) -> Any:
        raise MachineError(NAME_IN_USE)

    monkeypatch.setattr(node, "_start", start)
    monkeypatch.setattr(node, "_can_be_privileged", lambda host: True)
    monkeypatch.setattr(node, "_privileged_works", {})
    engine: Any = SimpleNamespace(info={"ID": "E"}, url="")
    plan: Any = SimpleNamespace(privileged="auto", spec=SimpleNamespace(name="n1"), host=None)
    with pytest.raises(MachineError, match="already in use"):
        node.start_new(engine, plan, lambda machine, line: None)
    assert node._privileged_works == {}
