"""Keep a user's data and configuration on one node, and check them after every operation."""

import json
from dataclasses import dataclass, field
from functools import partial

from tests import data_keepers
from tests.data_keepers import lines_written, writer_node
from tests.soak.cluster import SoakCluster, SoakFailure, wait_until
from tests.soak.faults import LOST_MACHINE, PRUNED_MACHINE
from tests.soak.model import KINDS, Operation, State

HOME = 3
"""The node with the data. It is a manager, so it is never removed."""

SERVICE, CONTAINER = "ledger", "diary"
"""A service and a plain container that append numbered lines to local volumes."""

SETTINGS = {"max-concurrent-downloads": 7, "labels": ["owner=soak"]}
"""Keys of daemon.json that provision does not own."""


_DAEMON_JSON = "/etc/docker/daemon.json"


@dataclass(slots=True)
class Belongings:
    """The service, the container and the settings on node ``HOME``.

    The service has no constraint, so only provision keeps it with its volume.

    Parameters:
        lines: the number of lines that each writer had at the last check.
    """

    soak: SoakCluster
    lines: dict[str, int] = field(default_factory=lambda: {SERVICE: 0, CONTAINER: 0})

    def create(self, state: State) -> None:
        for number in range(1, state.nodes + 1):
            self.soak.on(number, data_keepers.IMPORT_IMAGE)
        # Faults may move it, which `status` would otherwise report until it is sent home.
        options = ("--replicas", "0", "--label", "provision.data=disposable")
        data_keepers.create_writer(self._home, SERVICE, *options)
        self._furnish()
        self._send_home(state)
        self._wait_for_lines(SERVICE)

    def prepare(self, operation: Operation) -> None:
        """Stop the service before its node is drained, as its owner would."""
        if (operation.kind, operation.node) == ("drain", HOME):
            self._home(f"docker service scale --detach {SERVICE}=0")

    def check(self, operation: Operation, state: State) -> None:
        """Check that an operation has lost nothing, and restart what a fault has stopped.

        Raises:
            SoakFailure: lines or settings are lost, or provision has moved or stopped a writer.
        """
        is_on_home = operation.node == HOME
        is_lost = is_on_home and operation.subject == LOST_MACHINE
        if is_lost:
            self.lines = dict.fromkeys(self.lines, 0)
        for name in self.lines:
            self._count(name)
        if is_lost or (
            is_on_home and (operation.kind == "replace" or operation.subject == PRUNED_MACHINE)
        ):
            self._furnish()  # A new machine gets neither containers nor settings.
        settings = json.loads(self._home(f"cat {_DAEMON_JSON}"))
        if any(settings.get(key) != value for key, value in SETTINGS.items()):
            raise SoakFailure(f"{_DAEMON_JSON} has lost the user's settings: {settings}")
        is_fault = KINDS[operation.kind].disrupts
        if is_fault:
            self._home(f"docker start {CONTAINER}")
        self._wait_for_lines(CONTAINER)
        if HOME in state.drained:
            return
        if is_fault or (is_on_home and operation.kind == "activate"):
            self._send_home(state)
        for number in range(1, state.nodes + 1):
            if number != HOME and lines_written(partial(self.soak.on, number), SERVICE):
                raise SoakFailure(f"service {SERVICE} ran on node {number}, on an empty volume")
        self._wait_for_lines(SERVICE)

    def _home(self, command: str) -> str:
        return self.soak.on(HOME, command)

    def _furnish(self) -> None:
        self._home(data_keepers.IMPORT_IMAGE)
        settings = json.dumps(json.loads(self._home(f"cat {_DAEMON_JSON}")) | SETTINGS)
        self._home(f"cat > {_DAEMON_JSON} <<'END'\n{settings}\nEND")
        self._home(f"docker rm --force {CONTAINER} || true")
        data_keepers.run_writer(self._home, CONTAINER)

    def _send_home(self, state: State) -> None:
        """Start the service on its node, and remove the volumes that it has left elsewhere."""
        home = self.soak.machine(HOME)
        update = f"docker service update --detach --no-resolve-image {SERVICE}"
        self._home(f"{update} --replicas 1 --constraint-add node.hostname=={home}")
        wait_until(lambda: writer_node(self._home, SERVICE) == home, f"{SERVICE} runs on {home}")
        self._home(f"{update} --constraint-rm node.hostname=={home}")
        volume = f"{SERVICE}_data"
        remove = (
            f"docker ps -aq --filter volume={volume} | xargs -r docker rm --force >/dev/null; "
            f"docker volume rm {volume} >/dev/null; docker volume ls -q --filter name={volume}"
        )
        for number in range(1, state.nodes + 1):
            if number != HOME:
                wait_until(
                    lambda n=number: not self.soak.on(n, remove), f"only {home} has {volume}"
                )

    def _count(self, name: str) -> int:
        try:
            count = lines_written(self._home, name)
        except AssertionError:
            raise SoakFailure(f"the lines of {name} have a gap") from None
        if count < self.lines[name]:
            raise SoakFailure(f"{name} sees {count} of the {self.lines[name]} lines that it wrote")
        self.lines[name] = count
        return count

    def _wait_for_lines(self, name: str) -> None:
        before = self._count(name)
        wait_until(lambda: self._count(name) > before, f"{name} appends to its lines")
