"""provision service scale|update|rollback|rm

Unlike Docker's client, these commands have a time limit, and send no update that changes nothing.
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Mapping, Sequence
from functools import partial, wraps
from typing import Any

import click

from provision.agent.docker.convergence import Watch
from provision.agent.docker.registries import login_header
from provision.agent.docker.service import mode_of, with_digest
from provision.agent.docker.swarm import update_object
from provision.agent.engine_api import Engine
from provision.agent.task import ModuleFailed
from provision.cli.deploy import waiting_options
from provision.cli.deprecated.alias import alias, find_service, manager
from provision.cli.deprecated.update_options import apply_settings, setting_options
from provision.cli.operation import change_services, gated
from provision.cli.output import progress
from provision.cluster.act.steps import Step
from provision.cluster.survey.changes import Effect
from provision.errors import TaskFailed, UsageError

Spec = dict[str, Any]


def _one_step(function: Callable[..., None]) -> Callable[..., None]:
    """Take a whole command through the gate."""

    @wraps(function)
    def run(**options: Any) -> None:
        verb = function.__name__
        effects = (
            [Effect("delete", "service", name) for name in options["names"]] if verb == "rm" else []
        )
        step = Step(f"run `service {verb}`", partial(function, **options), effects)
        change_services(click.get_current_context(), lambda cluster: [step])

    return gated(run)


@alias("provision service scale")
@waiting_options
@click.argument("counts", nargs=-1, required=True, metavar="SERVICE=N...")
@_one_step
def scale(counts: tuple[str, ...], detach: bool, timeout: float) -> None:
    """Set the number of tasks of services, and wait until they run."""
    replicas = {}
    for text in counts:
        name, _, number = text.rpartition("=")
        if not name or not number.isdecimal():
            raise UsageError(f"'{text}' is not in the form SERVICE=N")
        replicas[name] = int(number)
    with manager() as engine:
        services = {name: find_service(engine, name) for name in replicas}
        for name, service in services.items():  # Refuse global services before anything changes.
            _with_replicas(replicas[name], service["Spec"])
        changed = []
        for name, service in services.items():
            _, current = mode_of(service["Spec"])
            if current == replicas[name]:
                click.echo(f"{name}: {current} tasks already")
                continue
            _send(engine, service, partial(_with_replicas, replicas[name]))
            click.echo(f"{name}: from {current} to {replicas[name]} tasks")
            changed.append(service)
        if changed and not detach:
            _wait(engine, changed, timeout)


@alias("provision service update")
@setting_options
@click.option("--replicas", type=click.IntRange(0), metavar="N")
@click.option("--force", is_flag=True, help="Restart the tasks, even if nothing changes.")
@click.option("--rollback", "rolls_back", is_flag=True, help="Undo the last update.")
@click.option("--resolve-image", is_flag=True, help="Pin the image to its digest.")
@click.option("--with-registry-auth", is_flag=True, help="Send registry credentials to nodes.")
@waiting_options
@click.argument("name", metavar="SERVICE")
@_one_step
def update(
    name: str,
    replicas: int | None,
    force: bool,
    rolls_back: bool,
    resolve_image: bool,
    with_registry_auth: bool,
    detach: bool,
    timeout: float,
    **settings: Any,
) -> None:
    """Change a service, and wait until its tasks run.

    Options without a description are those of `docker service update`.
    """
    settings = {key: value for key, value in settings.items() if value not in (None, ())}
    has_changes = bool(settings) or replicas is not None or force
    if rolls_back:
        if has_changes:
            raise UsageError("--rollback cannot be used together with other changes")
        _roll_back(name, detach=detach, timeout=timeout)
        return
    if not (has_changes or resolve_image):
        raise UsageError(
            "no option says what to change",
            hint="run `provision service update --help` to see the options",
        )

    def change(spec: Spec) -> Spec:
        spec = copy.deepcopy(spec) if replicas is None else _with_replicas(replicas, spec)
        apply_settings(settings, spec, engine)
        task = spec["TaskTemplate"]
        if resolve_image:
            image = task["ContainerSpec"]["Image"]
            task["ContainerSpec"]["Image"] = with_digest(engine, image, credentials(spec))
        if force:
            task["ForceUpdate"] = (task.get("ForceUpdate") or 0) + 1
        return spec

    def credentials(spec: Spec) -> dict[str, str]:
        image = spec["TaskTemplate"]["ContainerSpec"]["Image"]
        return login_header(image) if with_registry_auth else {}

    with manager() as engine:
        service = find_service(engine, name)
        spec = change(service["Spec"])
        if spec == service["Spec"]:
            click.echo(f"{name}: nothing to change")
            return
        _send(engine, service, change, headers=credentials(spec))
        if not detach:
            _wait(engine, [service], timeout)
    click.echo(f"{name}: updated")


@alias("provision service rollback")
@waiting_options
@click.argument("service")
@_one_step
def rollback(service: str, detach: bool, timeout: float) -> None:
    """Undo the last update of a service."""
    _roll_back(service, detach=detach, timeout=timeout)


@alias("provision service rm")
@click.argument("names", nargs=-1, required=True, metavar="SERVICE...")
@_one_step
def rm(names: tuple[str, ...]) -> None:
    """Remove services, if all of them exist."""
    with manager() as engine:
        ids = {find_service(engine, name)["ID"]: name for name in names}
        for service_id, name in ids.items():
            engine.delete(f"/services/{service_id}")
            click.echo(f"{name}: removed")


def _roll_back(name: str, *, detach: bool, timeout: float) -> None:
    with manager() as engine:
        service = find_service(engine, name)
        if not service.get("PreviousSpec"):
            raise UsageError(f"service {name} cannot be rolled back, because it was never updated")
        _send(engine, service, dict, {"rollback": "previous"})
        if not detach:
            _wait(engine, [service], timeout, rolling_back=True)
    click.echo(f"{name}: {'rolling back' if detach else 'rolled back'}")


def _with_replicas(count: int, spec: Spec) -> Spec:
    """Return a copy of a Spec with another number of tasks. Raises UsageError if it is global."""
    spec = copy.deepcopy(spec)
    mode, _ = mode_of(spec)
    if mode == "replicated":
        spec["Mode"] = {"Replicated": {"Replicas": count}}
    elif mode == "replicated-job":
        spec["Mode"]["ReplicatedJob"]["TotalCompletions"] = count
    else:
        raise UsageError(
            f"service {spec['Name']} is {mode}, so it has one task per node",
            hint="run `provision docker service update --constraint-add CONSTRAINT "
            f"{spec['Name']}` to select its nodes",
        )
    return spec


def _send(
    engine: Engine,
    service: Mapping[str, Any],
    change: Callable[[Spec], Spec],
    query: Mapping[str, str] | None = None,
    headers: dict[str, str] | None = None,
) -> None:
    update_object(
        engine,
        f"/services/{service['ID']}",
        lambda current: change(current["Spec"]),
        {"registryAuthFrom": "spec", **(query or {})},
        headers,
    )


def _wait(
    engine: Engine,
    services: Sequence[Mapping[str, Any]],
    timeout: float,
    *,
    rolling_back: bool = False,
) -> None:
    names = [service["Spec"]["Name"] for service in services]
    title = f"service{'s' if len(names) > 1 else ''} {', '.join(names)}"
    query = {"id": [service["ID"] for service in services]}
    try:
        watch = Watch(engine, title, query, names, rolling_back)
        watch.wait(timeout, lambda text: progress("", text.rstrip()))
    except ModuleFailed as failure:
        hint = f"run `provision docker service ps {' '.join(names)}` to see the tasks"
        raise TaskFailed(failure.message, hint=hint) from None
