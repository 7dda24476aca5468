"""Errors for machines that do not answer."""

import socket
import threading
from typing import Any

import pytest

from provision.cluster.connections import reach
from provision.cluster.connections.machine_lookup import ClusterMachine
from provision.cluster.model.declaration import Declaration, DeclaredNode
from provision.errors import MachineError, Unreachable
from provision.machines.driver import Endpoint, Machine, MachineState


class FakeDriver:
    """A driver with one machine in a given state."""

    name = "docker"

    def __init__(self, state: MachineState, detail: str = "") -> None:
        self.state, self.detail = state, detail

    def machines(self, _spec: object) -> list[Machine]:
        if self.state is MachineState.ABSENT:
            return []
        return [Machine("web-1", 1, self.state, "docker", detail=self.detail)]

    def logs(self, _spec: object, _name: str, lines: int) -> str:
        return f"ssh.service: Failed\n({lines} lines)\n"


class Lab:
    spec = None

    def __init__(self, driver: FakeDriver, endpoint: Endpoint) -> None:
        self.driver, self.endpoints = driver, {"web-1": endpoint}
        self.declaration = Declaration((DeclaredNode("web-1", 1, role="manager"),))


def machine_in(state: MachineState, port: int = 22, detail: str = "") -> ClusterMachine:
    endpoint = Endpoint("127.0.0.1", "root", port, cluster_address="127.0.0.1")
    lab: Any = Lab(FakeDriver(state, detail), endpoint)
    return ClusterMachine(lab, "web-1")


@pytest.fixture
def closed_port() -> int:
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        return int(listener.getsockname()[1])


def test_the_hint_for_a_stopped_machine_names_the_start_command() -> None:
    error = reach.connection_error(machine_in(MachineState.STOPPED, detail="killed: out of memory"))
    assert error is not None
    assert error.message == "web-1 is stopped (killed: out of memory)"
    assert error.hint == "run `provision machine start web-1`"


def test_a_missing_machine_is_reported() -> None:
    error = reach.connection_error(machine_in(MachineState.ABSENT))
    assert error is not None
    assert "does not exist any more" in error.message


def test_a_closed_port_is_explained_with_the_last_log_lines(closed_port: int) -> None:
    error = reach.connection_error(machine_in(MachineState.RUNNING, closed_port))
    assert error is not None
    assert error.message == (
        f"no SSH server answers at 127.0.0.1:{closed_port}: Connection refused"
    )
    assert error.hint is not None
    assert "ssh.service: Failed" in error.hint
    assert "provision machine start web-1" in error.hint


def test_a_machine_that_answers_has_no_error() -> None:
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        listener.listen()
        port = int(listener.getsockname()[1])
        machine = machine_in(MachineState.RUNNING, port)

        def greet() -> None:
            connection, _ = listener.accept()
            connection.sendall(b"SSH-2.0-test\r\n")
            connection.close()

        thread = threading.Thread(target=greet)
        thread.start()
        assert reach.connection_error(machine) is None
        thread.join()


def test_only_failed_connections_are_examined() -> None:
    machine = machine_in(MachineState.STOPPED)
    assert reach.run([machine], ["sh", "-c", "exit 7"]) == 7
    with pytest.raises(Unreachable, match="is stopped"):
        reach.run([machine], ["sh", "-c", "exit 255"])


def test_an_engine_that_does_not_answer_is_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reach, "ENGINE_PORT", 1)
    with pytest.raises(Unreachable, match="web-1 is stopped"):
        reach.require_engine(machine_in(MachineState.STOPPED))
    monkeypatch.setattr(reach, "connection_error", lambda _: None)
    with pytest.raises(MachineError, match=r"no Docker Engine answers at 127\.0\.0\.1:1") as caught:
        reach.require_engine(machine_in(MachineState.RUNNING))
    assert caught.value.hint is not None
    assert "provision machine provision web-1" in caught.value.hint
