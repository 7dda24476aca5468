"""Deploy stacks from Compose files on this machine. The module docker_stack does the work."""

from __future__ import annotations

import copy
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from provision.access.homes import Homes, replicas
from provision.access.swarm import node_name
from provision.access.view import ClusterView, Finding
from provision.agent.docker.convergence import STABLE_SECONDS, Watch, has_ended_tasks
from provision.agent.docker.networks import is_removed
from provision.agent.docker.stack import StackChange
from provision.agent.docker.stack_parts import Parts
from provision.agent.docker.stack_specs import STACK_LABEL
from provision.agent.docker.task_ends import is_server
from provision.agent.engine_api import Engine
from provision.agent.modules.docker_stack import SPEC
from provision.agent.task import ModuleFailed, ModuleTask
from provision.cluster.cluster import Cluster
from provision.cluster.connections.engines import engine_errors, manager_of
from provision.cluster.operation import convert_no_answer
from provision.cluster.survey.network_check import overlay_mtu
from provision.cluster.swarm.aftercare import start_stopped
from provision.compose.conflicts import SwarmObjects, check_stack
from provision.compose.mistakes import Mistakes
from provision.compose.stack import Stack
from provision.errors import ProvisionError, TaskFailed
from provision.stacks.carry_over import carry_over
from provision.stacks.fitting import fit
from provision.stacks.housing import Housing, needs_home
from provision.stacks.mounted_files import binds, with_mounted_files
from provision.stacks.releases import History
from provision.terminal import clean
from provision.transport.pool import SessionPool
from provision.verify.checks.network import MTU_OPTION
from provision.verify.checks.published import accepting_ports, closed_port_hint, is_serving
from provision.waiting import attempts

REMOVAL_TIMEOUT = 120
"""Seconds to wait for the tasks of a removed stack to stop."""

PORT_TIMEOUT = 15.0
"""Seconds to wait for a program to listen on its port after its container has started."""


@dataclass(frozen=True, slots=True)
class DeployOptions:
    """Options of a deployment.

    Parameters:
        check: do a dry run.
        prune: remove services of the stack that are not in the files.
        detach: do not wait for the tasks.
        timeout: seconds to wait for the tasks.
        resolve_image: ``always``, ``changed``, or ``never``.
    """

    check: bool = False
    prune: bool = False
    detach: bool = False
    timeout: float = 300.0
    resolve_image: str = "never"
    with_registry_auth: bool = False


def deploy(
    cluster: Cluster, stack: Stack, options: DeployOptions, progress: Callable[[str], None]
) -> dict[str, Any]:
    """Deploy a stack, and return the result of the module docker_stack, including a diff.

    A deployment that is seen to succeed becomes a release.

    Parameters:
        progress: called with a line for each warning and change, and for the tasks' progress.

    Raises:
        DataError: the swarm would refuse a part of the stack. Nothing has been changed.
        TaskFailed: Docker refused a change, the tasks do not run, or a published port does not
            accept connections.
    """
    engine = manager_of(cluster)[1]
    objects = _swarm_objects(engine)
    mistakes = Mistakes()
    with mistakes.collect():
        check_stack(stack, objects)
    with mistakes.collect(), SessionPool() as sessions, engine_errors():
        view = ready_view(cluster, engine, sessions)
        if stack.sections and any(map(binds, stack.services)):
            stack = with_mounted_files(
                stack, view, Homes.read(view, engine), progress, is_strict=not options.detach
            )
        stack = _adapted(stack, view, engine, lambda text: progress(f"warning: {text}"))
    mistakes.raise_all()
    if options.check:
        return apply(cluster, stack, options, progress)
    with engine_errors():
        history = History(engine, stack.name)
        if not (history.current or options.detach):
            _record_working_stack(cluster, engine, history, stack.name)
        history.note_finished()
        history.select(history.current, is_running=False)
        try:
            result = apply(cluster, stack, options, progress, is_unproven=not history.is_settled)
        except TaskFailed as error:
            if (good := history.current) and good.differing(history.live()):
                back = f"`provision deploy rollback {stack.name}` returns to release {good.number}"
                error.hint = f"{error.hint}; {back}, which worked"
            raise
        if not options.detach:
            history.record([spec["Name"] for spec in stack.services], stack.dependencies)
            parts = Parts(engine, stack.name, progress, check=False, seconds=0)
            parts.look("secrets", [*stack.secrets])
            parts.look("configs", [*stack.configs])
            parts.remove_old()  # The oldest release may have been the last one to use them.
            _note_running_jobs(stack, history, progress)
        elif history.is_settled and not result["changed"]:
            history.select(history.current, is_running=True)
    return result


def _adapted(stack: Stack, view: ClusterView, engine: Engine, warn: Callable[[str], None]) -> Stack:
    """Return the stack as it fits its running services and the nodes."""
    running = History(engine, stack.name).live()
    lasting = []
    for name in running.keys() & {name for own in stack.dependencies.values() for name in own}:
        tasks = engine.get("/tasks", {"filters": {"service": [name]}})
        states = {task["Status"]["State"] for task in tasks}
        if "running" in states and "complete" not in states:
            lasting.append(name)
    return fit(carry_over(stack, running, lasting, warn), view, engine.get("/nodes"), warn, running)


def _note_running_jobs(stack: Stack, history: History, progress: Callable[[str], None]) -> None:
    finished = history.current.jobs if history.current else []
    for spec in stack.services:
        is_once = spec["TaskTemplate"].get("RestartPolicy", {}).get("Condition") == "none"
        if is_once and replicas(spec) and not is_server(spec) and spec["Name"] not in finished:
            progress(
                f"note: service {spec['Name']} still runs, and is not restarted if it fails; to "
                "wait for its end, depend on it with service_completed_successfully"
            )


def _record_working_stack(cluster: Cluster, engine: Engine, history: History, name: str) -> None:
    """Give a stack that runs without a release its first one, so that there is a way back."""
    filters = {"label": [_label(name)]}
    if rows := engine.get("/services", {"filters": filters, "status": True}):
        with suppress(ModuleFailed, TaskFailed), SessionPool() as sessions:
            Watch(engine, name, filters, ()).wait(0, lambda text: None)
            require_open_ports(ready_view(cluster, engine, sessions), rows, 0)
            Watch(engine, name, filters, (), is_unproven=True).wait(
                STABLE_SECONDS + 2, lambda text: None
            )
            history.record([row["Spec"]["Name"] for row in rows], {})


def apply(
    cluster: Cluster,
    stack: Stack,
    options: DeployOptions,
    progress: Callable[[str], None],
    *,
    is_unproven: bool = False,
) -> dict[str, Any]:
    """Do what ``deploy`` does, without its checks of the files, and without recording a release."""
    hide = stack.confidential.hide
    try:
        result = _apply(cluster, stack, options, lambda line: progress(hide(line)), is_unproven)
    except ProvisionError as error:  # Docker's reasons and the logs of tasks can repeat values.
        error.message, error.hint = hide(error.message), error.hint and hide(error.hint)
        raise
    return stack.confidential.hide_result(result)


def _apply(
    cluster: Cluster,
    stack: Stack,
    options: DeployOptions,
    progress: Callable[[str], None],
    is_unproven: bool,
) -> dict[str, Any]:
    engine = manager_of(cluster)[1]
    stack, waiting, is_housed = house(cluster, engine, stack, progress, check=options.check)
    for warning in waiting if options.check or options.detach else ():
        progress(f"warning: {warning}")
    awaited = {
        f"service {n}" for own in stack.dependencies.values() for n in own if own[n] != "started"
    }
    for finding in (f for f in waiting if f.node in awaited and not options.check):
        reason = Finding(finding.node, finding.problem, finding.reason)
        raise TaskFailed(
            f"stack {stack.name} is not deployed, because {reason}", hint=finding.advice
        )
    args = SPEC.validate(
        {
            "name": stack.name,
            **stack.data(),
            "networks": _with_mtu(cluster, engine, stack.networks),
            "prune": options.prune,
            "detach": options.detach or bool(waiting),
            "wait_timeout": options.timeout,
            "resolve_image": options.resolve_image,
            "with_registry_auth": options.with_registry_auth,
        }
    )
    is_revived = not options.check and _revive(cluster, engine, stack, progress)
    task = ModuleTask(
        args, options.check, diff=True, emit=lambda text: progress(clean(text.rstrip()))
    )
    try:
        result = StackChange(task, engine, stack.dependencies, is_unproven).present()
    except ModuleFailed as failure:
        raise TaskFailed(failure.message, hint=_hint(engine, failure, stack.name)) from None
    result["changed"] |= is_housed or is_revived
    if not (options.check or options.detach):
        if waiting:
            lines = "; ".join(
                str(Finding(finding.node, finding.problem, finding.reason)) for finding in waiting
            )
            raise TaskFailed(f"stack {stack.name} is deployed, but {lines}", hint=waiting[0].advice)
        query = {"filters": {"label": [_label(stack.name)]}, "status": True}
        with SessionPool() as sessions, engine_errors():
            view = ready_view(cluster, engine, sessions)
            names = [spec["Name"] for spec in stack.services]
            rows = engine.get("/services", query)
            require_open_ports(view, [row for row in rows if row["Spec"]["Name"] in names])
    return result


def _revive(
    cluster: Cluster, engine: Engine, stack: Stack, progress: Callable[[str], None]
) -> bool:
    """Start the stack's services that were stopped, and return whether there were any."""
    with SessionPool() as sessions, engine_errors(), convert_no_answer():
        rows = engine.get("/services", {"filters": {"label": [_label(stack.name)]}})
        names = [row["Spec"]["Name"] for row in rows if has_ended_tasks(engine, row)]
        return bool(names) and start_stopped(ready_view(cluster, engine, sessions), progress, names)


def house(
    cluster: Cluster, engine: Engine, stack: Stack, progress: Callable[[str], None], *, check: bool
) -> tuple[Stack, list[Finding], bool]:
    """Give services their homes. Return the stack, why services wait, and whether a home is new."""
    if not any(map(needs_home, stack.services)):
        return stack, [], False
    with SessionPool() as sessions, engine_errors(), convert_no_answer():
        homes = Homes.read(cluster.view(sessions), engine)
        housing = Housing(ready_view(cluster, engine, sessions), homes, progress)
        return housing.plan(stack), housing.waiting, not check and housing.apply()


def down_nodes(cluster: Cluster, manager: Engine) -> set[str]:
    """Return the nodes that the swarm lists as down. Connecting to them may take a long timeout."""
    with engine_errors():
        rows = manager.get("/nodes")
    up = {node_name(cluster.nodes, row) for row in rows if row["Status"]["State"] != "down"}
    return {node_name(cluster.nodes, row) for row in rows} - up


def ready_view(cluster: Cluster, manager: Engine, sessions: SessionPool) -> ClusterView:
    """Return a view of the cluster without the nodes that are down."""
    view, down = cluster.view(sessions), down_nodes(cluster, manager)
    return replace(view, nodes=[node for node in view.nodes if node.name not in down])


def _swarm_objects(engine: Engine) -> SwarmObjects:
    with engine_errors():
        return SwarmObjects(
            engine.get("/services"),
            [row for row in engine.get("/networks") if not is_removed(row)],
            engine.get("/secrets"),
            engine.get("/configs"),
        )


def _with_mtu(
    cluster: Cluster, engine: Engine, networks: list[dict[str, Any]]
) -> list[dict[str, Any]]:
    """Return a stack's networks, with the path's MTU on the new overlay networks that set none."""
    with engine_errors():
        existing = {row["Name"] for row in engine.get("/networks") if not is_removed(row)}
    new = {
        network["name"]
        for network in networks
        if (body := network.get("body"))
        and network["name"] not in existing
        and body.get("Driver", "overlay") == "overlay"
        and MTU_OPTION not in (body.get("Options") or {})
    }
    if not new:
        return networks
    with SessionPool() as sessions:
        mtu = overlay_mtu(cluster, cluster.view(sessions))
    networks = copy.deepcopy(networks)
    for body in (network["body"] for network in networks if mtu and network["name"] in new):
        body["Options"] = {**(body.get("Options") or {}), MTU_OPTION: str(mtu)}
    return networks


def remove(engine: Engine, name: str, *, check: bool = False) -> list[str]:
    """Remove a stack, wait until its last task has stopped, and return a line for each change.

    Raises:
        TaskFailed: Docker refused a change, or something is in use.
    """
    args = {"name": name, "state": "absent", "absent_retries": REMOVAL_TIMEOUT}
    with engine_errors():
        result = StackChange(ModuleTask(SPEC.validate(args), check), engine).absent()
    return list(result["actions"])


def require_open_ports(
    view: ClusterView, services: Sequence[Mapping[str, Any]], timeout: float = PORT_TIMEOUT
) -> None:
    """Wait until every published TCP port of the running services accepts connections.

    A port in ``ingress`` mode must be open on every node. In ``host`` mode, one node is enough.

    Parameters:
        services: the services in the format of the Engine's API, with their status.
        timeout: seconds to wait.

    Raises:
        TaskFailed: a port does not accept connections.
    """
    ports = {
        (port["PublishedPort"], port["PublishMode"]): service["Spec"]["Name"]
        for service in services
        for port in (service.get("Endpoint") or {}).get("Ports") or ()
        if port["Protocol"] == "tcp" and port.get("PublishedPort") and is_serving(service)
    }
    for elapsed in attempts(timeout) if ports else ():
        numbers = {port for port, _ in ports}
        open_ports = accepting_ports(view, {node.name: numbers for node in view.nodes})
        for (port, mode), service in list(ports.items()):
            closed_nodes = [
                node for node, node_ports in open_ports.items() if port not in node_ports
            ]
            if not closed_nodes or (mode == "host" and len(closed_nodes) < len(open_ports)):
                del ports[port, mode]
            elif elapsed >= timeout:
                raise TaskFailed(
                    f"the tasks of service {service} run, but its port {port} does not accept "
                    f"connections on {', '.join(sorted(closed_nodes))}",
                    hint=closed_port_hint(service, mode),
                )
        if not ports:
            return


def _label(stack: str) -> str:
    return f"{STACK_LABEL}={stack}"


def _hint(engine: Engine, failure: ModuleFailed, stack: str) -> str:
    """Return a hint for a failed deployment."""
    service, state = failure.result.get("service"), failure.result.get("update_state")
    if "external objects" in failure.message:
        return "put `provision` in front of these commands to run them on a manager"
    if service is None:
        return f"run `provision docker stack ps {stack}` to see the tasks"
    if "No such image" in failure.message or "failed to resolve reference" in failure.message:
        hint = "run `provision image push IMAGE` to load an image on the nodes without a registry"
    elif "no suitable node" in failure.message:
        hint = "lower its replicas or reservations, or correct its constraints"
    elif "last log lines" not in failure.message:
        hint = f"correct the cause, and deploy again; see `provision docker service ps {service}`"
    else:
        hint = f"run `provision docker service logs {service}` to see the output of the tasks"
    if state == "rollback_completed":
        spec = engine.get(f"/services/{service}")["Spec"]
        image = spec["TaskTemplate"]["ContainerSpec"]["Image"]
        return f"{hint}; {service} was rolled back to its previous version ({image})"
    return hint
