"""The saved state after machine creation fails or commands run concurrently."""

import dataclasses
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.commands.bootstrap.command import bootstrap
from provision.cluster.commands.machine import lifecycle
from provision.cluster.commands.up.steps import CreateMachines, Machines
from provision.cluster.connections.each_machine import on_each_machine
from provision.cluster.connections.machine_lookup import all_machines, find
from provision.cluster.model.declaration import FIRST_NAMED_INDEX, DeclaredNode
from provision.cluster.nodes.creation import prepare
from provision.cluster.nodes.membership import observe_membership
from provision.cluster.nodes.planning import MembershipRequest, plan_membership
from provision.cluster.steps.caller import Caller, calling
from provision.cluster.steps.consent import Consent
from provision.cluster.steps.operation import Operation
from provision.errors import MachineError, ProvisionError, UsageError
from provision.machines.driver import (
    ClusterSpec,
    Endpoint,
    Machine,
    MachineSpec,
    MachineState,
    Progress,
)
from provision.machines.filelock import file_lock
from provision.machines.static import StaticDriver
from provision.transport.pool import SessionPool
from tests.declarations import declared
from tests.unit.cluster.static_cluster import static_cluster

REFUSAL = UsageError("subnet 10.0.0.0/33 is not an IPv4 network")
FAILURE = MachineError("cannot pull image nope:1")


class FailingDriver(StaticDriver):
    """A driver whose preparation fails.

    Parameters:
        cleanup_error: raised when the driver has to remove what it has created.
    """

    def __init__(self, error: ProvisionError, cleanup_error: ProvisionError | None = None) -> None:
        self.error = error
        self.cleanup_error = cleanup_error

    def prepare(
        self, cluster: ClusterSpec, specs: Sequence[MachineSpec], progress: Progress
    ) -> None:
        raise self.error

    def cleanup(self, cluster: ClusterSpec) -> None:
        if self.cleanup_error:
            raise self.cleanup_error


def prepare_and_expect_error(cluster: Cluster) -> None:
    with cluster.store.lock(), pytest.raises(ProvisionError):
        prepare(cluster, cluster.declaration.specs())


@pytest.mark.parametrize("error", [REFUSAL, FAILURE])
def test_a_refused_option_leaves_an_existing_cluster_as_it_was(
    error: ProvisionError, tmp_path: Path
) -> None:
    cluster = static_cluster(tmp_path, {"lab-node-1": Endpoint("127.0.0.1", "root", 1)})
    files = [cluster.store.state_file, cluster.store.inventory, cluster.store.ssh_config]
    before = [path.read_text() for path in files]
    declaration = declared(nodes=3, managers=3, image="nope:1", subnet="10.0.0.0/33")
    prepare_and_expect_error(
        dataclasses.replace(cluster, declaration=declaration, driver=FailingDriver(error))
    )
    assert [path.read_text() for path in files] == before


@pytest.mark.parametrize(
    ("driver", "is_known"),
    [
        (FailingDriver(REFUSAL), False),
        (FailingDriver(FAILURE), False),
        (FailingDriver(FAILURE, cleanup_error=MachineError("the Engine does not answer")), True),
    ],
)
def test_the_state_of_a_failed_cluster_is_removed_if_nothing_was_created(
    driver: FailingDriver, is_known: bool, tmp_path: Path
) -> None:
    cluster = static_cluster(tmp_path, {})
    cluster.store.forget_state()
    prepare_and_expect_error(dataclasses.replace(cluster, driver=driver))
    assert cluster.store.state_file.exists() is is_known


def test_an_interrupt_names_the_unfinished_machines_without_waiting_for_them() -> None:
    finished, booted = threading.Event(), threading.Event()

    def create(name: str) -> None:
        if name == "n1":
            finished.set()
        elif name == "n2":
            finished.wait()
            raise KeyboardInterrupt  # simulates Ctrl-C in the thread that waits for the machines
        else:
            booted.wait()

    try:
        with pytest.raises(KeyboardInterrupt, match="finished: n1; not finished: n2, n3"):
            on_each_machine(["n1", "n2", "n3"], create)
    finally:
        booted.set()


class MachinesInStates(StaticDriver):
    """A driver with machines in given states, which it starts or creates at once."""

    def __init__(self, states: Mapping[str, MachineState]) -> None:
        self.states = states

    def machines(self, cluster: ClusterSpec) -> list[Machine]:
        return [Machine(name, 1, state, self.name) for name, state in self.states.items()]

    def create(self, cluster: ClusterSpec, spec: MachineSpec, progress: Progress) -> Endpoint:
        return Endpoint("192.0.2.1", "root")


def test_up_distinguishes_new_machines_from_started_ones(tmp_path: Path) -> None:
    server = DeclaredNode("web", FIRST_NAMED_INDEX, "static", options={"address": "192.0.2.1"})
    declaration = declared(nodes=3, named=(server,))
    states = {"lab-node-1": MachineState.RUNNING, "lab-node-2": MachineState.STOPPED}
    cluster = static_cluster(tmp_path, {}, declaration)
    cluster.driver = MachinesInStates(states)
    operation, machines = Operation(cluster, SessionPool(), print), Machines(declaration.specs())
    with cluster.store.lock():
        result = CreateMachines(machines, ["lab-node-3", "web"], ["lab-node-2"]).run(operation)
    assert list(machines.outcomes.values()) == ["running", "started", "created", "adopted"]
    assert result == "1 created, 1 adopted, 1 started, 1 running"


def cluster_of(workspace: Path, size: int) -> Cluster:
    """Save a cluster of nodes that refuse connections."""
    endpoints = {f"lab-node-{n}": Endpoint("127.0.0.1", "root", 1) for n in range(1, size + 1)}
    return static_cluster(workspace, endpoints, declared(nodes=size, managers=1))


def run_operation(workspace: Path) -> None:
    with Operation.open(workspace, "lab") as operation:
        operation.cluster.save()


def remove_first_node(workspace: Path) -> None:
    machine = find(workspace, "lab", "1", only_cluster=True)
    with calling(Caller(consent=Consent(yes=True))):
        lifecycle.remove_all([machine])


@pytest.mark.parametrize(
    "command", [lambda workspace: bootstrap(workspace, "lab"), run_operation, remove_first_node]
)
def test_a_node_that_another_process_has_just_added_does_not_disappear(
    command: Callable[[Path], None], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster_of(tmp_path, 3)
    locked_paths: list[Path] = []

    @contextmanager
    def lock_after_another_process(path: Path, busy: Callable[[str], None]) -> Iterator[int]:
        locked_paths.append(path)
        if len(locked_paths) == 1:
            cluster_of(tmp_path, 4)
        with file_lock(path, busy) as descriptor:
            yield descriptor

    monkeypatch.setattr("provision.machines.store.file_lock", lock_after_another_process)
    with suppress(ProvisionError):  # the nodes do not answer
        command(tmp_path)
    assert len(locked_paths) > 1, "the command takes no lock"
    assert "lab-node-4" in Cluster.open(tmp_path, "lab").endpoints


def test_no_node_is_removed_from_a_stopped_cluster(tmp_path: Path) -> None:
    cluster_of(tmp_path, 3)
    with Operation.open(tmp_path, "lab") as operation:
        operation.cluster.driver = MachinesInStates({"lab-node-1": MachineState.STOPPED})
        request = MembershipRequest(removed=["lab-node-1"])
        with pytest.raises(MachineError, match="no manager answers"):
            plan_membership(observe_membership(operation, request), request)


def test_machines_are_listed_by_number_in_whichever_order_they_booted(tmp_path: Path) -> None:
    cluster = cluster_of(tmp_path, 10)
    names = list(cluster.endpoints)
    static_cluster(tmp_path, dict(reversed(cluster.endpoints.items())), cluster.declaration)
    assert [machine.name for machine in all_machines(tmp_path)] == names
