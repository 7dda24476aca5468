"""Run each kind of operation, and wait until the cluster is healthy again."""

import json
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from provision.access.swarm import answering_manager
from provision.verify.checks import consul, swarm
from provision.verify.checks.base import CLUSTER, Check, ClusterView, Finding
from provision.verify.checks.workload import Workload
from tests.soak import stack
from tests.soak.cluster import PROBE_IMAGE_PLAYBOOK, SoakCluster, SoakFailure
from tests.soak.faults import FAULTS
from tests.soak.model import Operation, Service, State
from tests.soak.overlaps import overlap

SETTLE_TIMEOUT = 600.0
"""Seconds within which the cluster has to be healthy again after an operation."""

GRACE_PERIOD = 60.0
"""Seconds that a cluster gets to recover by itself before suggested commands run."""

MAX_COMMANDS = 3
"""The maximum number of suggested commands that a recovery may need."""


@dataclass(frozen=True, slots=True)
class Recovery:
    """How a cluster recovered after an operation.

    Parameters:
        commands: the suggested commands that ran.
        seconds: the time since the end of the operation.
    """

    commands: Sequence[str]
    seconds: float


def operate(
    soak: SoakCluster, operation: Operation, state: State, restore: Callable[[dict], bool]
) -> Recovery:
    """Run an operation, and wait until the cluster is healthy again.

    Parameters:
        state: the declared state after the operation.

    Raises:
        SoakFailure: the operation failed, or the cluster did not recover in time.
    """
    if operation.kill:
        soak.kills.append(operation.kill)
    _OPERATIONS[operation.kind](soak, operation, state)
    began = time.monotonic()
    is_fault = operation.kind == "fault"
    commands = (
        recover(soak, heals=FAULTS[operation.subject].heals, restore=restore) if is_fault else []
    )
    settle(soak, state)
    return Recovery(commands, round(time.monotonic() - began, 1))


def recover(
    soak: SoakCluster,
    *,
    heals: bool = False,
    restore: Callable[[dict], bool] = lambda status: False,
) -> list[str]:
    """Run the commands that `provision status` suggests until the cluster is healthy.

    Parameters:
        heals: give the cluster time to recover by itself first.
        restore: gets a status that no command repairs, and returns whether it has restored data.

    Raises:
        SoakFailure: the suggested commands did not help.
    """
    commands: list[str] = []
    deadline = time.monotonic() + (GRACE_PERIOD if heals else 0)
    began = time.monotonic()
    while True:
        status = json.loads(soak.execute([*soak.command, "status", "--json"], check=False))
        if status["healthy"]:
            return commands
        if time.monotonic() < deadline:
            time.sleep(4)
            continue
        if not status["repair"] and time.monotonic() < began + SETTLE_TIMEOUT:
            if restore(status):
                commands.append("provision cluster restore")
            time.sleep(2)  # Services may still be starting.
            continue
        if len(commands) >= MAX_COMMANDS or not status["repair"]:
            raise SoakFailure(f"not healthy after {', '.join(commands)}")
        commands.append(status["repair"])
        soak.execute([*soak.command, *status["repair"].split()[1:]], check=False)
        if len(commands) == MAX_COMMANDS:
            # Busy machines need time after the last command.
            deadline = time.monotonic() + GRACE_PERIOD


def settle(soak: SoakCluster, state: State) -> None:
    """Wait until Consul, the swarm and all services have the declared state.

    Raises:
        SoakFailure: they did not reach that state in time.
    """
    deadline = time.monotonic() + SETTLE_TIMEOUT
    while findings := _findings(soak, state):
        if time.monotonic() > deadline:
            lines = "\n".join(f"  {finding}" for finding in findings)
            raise SoakFailure(f"not healthy after {SETTLE_TIMEOUT:g} s:\n{lines}")
        time.sleep(1)


def _findings(soak: SoakCluster, state: State) -> list[Finding]:
    with soak.view() as view:
        if len(view.nodes) != state.nodes:
            return [Finding(CLUSTER, f"has {len(view.nodes)} nodes instead of {state.nodes}")]
        working_names = [soak.machine(number) for number in state.active]
        if [node.name for node in view.working] != working_names:
            names = ", ".join(node.name for node in view.working)
            return [
                Finding(CLUSTER, f"runs tasks on {names} instead of {', '.join(working_names)}")
            ]
        # These checks fail first and recover last. The other checks run at the end of the test.
        checks = (
            *(consul.leader, consul.autopilot, consul.peers, consul.members),
            *(swarm.active, swarm.identity, swarm.nodes),
            Check("soak.services", "as declared", lambda view: _services(view, state)),
        )
        return [finding for check in checks for finding in check.findings(view)]


def _services(view: ClusterView, state: State) -> Iterator[Finding]:
    manager = answering_manager(view)
    for service in state.services:
        workload = Workload(stack.service_name(service), service.replicas)
        spec = view.engine(manager, f"read service {workload.name}").get(
            f"/services/{workload.name}"
        )
        environment = spec["Spec"]["TaskTemplate"]["ContainerSpec"]["Env"]
        if environment != [f"VERSION={service.version}"]:
            problem = f"does not have version {service.version}"
            yield Finding(service.name, problem, ", ".join(environment))
        running_count = workload.running(view, manager).total()
        if running_count != service.replicas:
            yield Finding(service.name, f"runs {running_count} of {service.replicas} replicas")
        for node in view.nodes:
            if node not in view.working and workload.containers(view, node):
                yield Finding(node.name, f"is drained, but runs a task of {service.name}")
        yield from workload.unanswered(view)


def _grow(soak: SoakCluster, operation: Operation, state: State) -> None:
    soak.run("up", "--nodes", str(state.nodes))
    # The node needs the services' image before the swarm sends tasks to it.
    soak.run("play", str(PROBE_IMAGE_PLAYBOOK), "--limit", soak.machine(state.nodes))
    soak.run("bootstrap")


def _replace(soak: SoakCluster, operation: Operation, state: State) -> None:
    node = soak.machine(operation.node)
    soak.run("node", "replace", "--yes", node)
    # The swarm retries tasks that it assigned to the node before the image existed there.
    soak.run("play", str(PROBE_IMAGE_PLAYBOOK), "--limit", node)


def _back_up(soak: SoakCluster, operation: Operation, state: State) -> None:
    option = {"consul": "--password-file", "swarm": "--vault-password-file"}[operation.subject]
    (password := soak.folder / "backup.password").write_text("only for this soak")
    file = soak.folder / f"{operation.subject}-{time.time():.0f}"
    soak.run(operation.subject, "backup", str(file), option, str(password))


def _upgrade_consul(soak: SoakCluster, operation: Operation, state: State) -> None:
    """Install the running version again, because no other version is available everywhere."""
    file = soak.folder / "consul"
    if not file.exists():
        file.write_bytes(soak.read(1, "$(command -v consul)"))
    soak.run("consul", "upgrade", "--file", str(file))


def _configure_docker(soak: SoakCluster, operation: Operation, state: State) -> None:
    """Change a setting for which `up` restarts all Engines."""
    variables = soak.open().store.secrets.with_name("logs.yml")
    variables.write_text(f"docker_log_max_size: {operation.count}m\n")
    soak.run("up")


def deploy(soak: SoakCluster, state: State) -> None:
    """Deploy the declared stack. Services that have not changed are not updated."""
    file = soak.folder / "stack.yml"
    stack.write(file, state.services)
    soak.run("deploy", "stack", "-c", str(file), stack.STACK)


def _scale(soak: SoakCluster, operation: Operation, state: State) -> None:
    service = _service(operation, state)
    soak.run("docker", "service", "scale", f"{stack.service_name(service)}={service.replicas}")


def _update(soak: SoakCluster, operation: Operation, state: State) -> None:
    service = _service(operation, state)
    version = f"VERSION={service.version}"
    soak.run("docker", "service", "update", "--env-add", version, stack.service_name(service))


def _service(operation: Operation, state: State) -> Service:
    service = state.service(operation.subject)
    assert service is not None
    return service


def _kill_machine(soak: SoakCluster, operation: Operation, state: State) -> None:
    soak.run("machine", "kill", soak.machine(operation.node))
    soak.run("machine", "start", soak.machine(operation.node))


def _kill(service: str) -> Callable[[SoakCluster, Operation, State], None]:
    """Return a function that kills a service with SIGKILL. systemd starts it again."""

    def kill(soak: SoakCluster, operation: Operation, state: State) -> None:
        soak.on(operation.node, f"systemctl kill -s SIGKILL {service}")

    return kill


def _drill(soak: SoakCluster, operation: Operation, state: State) -> None:
    node = ["--node", str(operation.node)] if operation.node else []
    soak.run("drill", operation.subject, *node)


_OPERATIONS: Mapping[str, Callable[[SoakCluster, Operation, State], object]] = {
    "grow": _grow,
    "shrink": lambda soak, operation, state: soak.run("up", "--yes", "--nodes", str(state.nodes)),
    "drain": lambda soak, operation, state: soak.run("node", "drain", str(operation.node)),
    "activate": lambda soak, operation, state: soak.run("node", "activate", str(operation.node)),
    "deploy": lambda soak, operation, state: deploy(soak, state),
    "scale": _scale,
    "update": _update,
    "restart machine": lambda soak, operation, state: soak.run(
        "machine", "restart", soak.machine(operation.node)
    ),
    "kill machine": _kill_machine,
    "kill dockerd": _kill("docker"),
    "kill consul": _kill("consul"),
    "replace": _replace,
    "configure docker": _configure_docker,
    "upgrade consul": _upgrade_consul,
    "rotate swarm": lambda soak, operation, state: soak.run("swarm", f"rotate-{operation.subject}"),
    "rotate consul": lambda soak, operation, state: soak.run("consul", "rotate", operation.subject),
    "backup": _back_up,
    "bootstrap": lambda soak, operation, state: soak.run("bootstrap"),
    "upgrade": lambda soak, operation, state: soak.run(
        "node", "upgrade", "--yes", str(operation.node)
    ),
    **dict.fromkeys(("overlap", "overlap restart", "overlap shrink"), overlap),
    "drill": _drill,
    "node drill": _drill,
    "fault": lambda soak, operation, state: FAULTS[operation.subject].cause(
        soak, operation.node or 1
    ),
}
