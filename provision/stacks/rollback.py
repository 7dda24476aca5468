"""Return a stack to one of its releases, and remove the builds that no release needs."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from provision.agent.docker.images import content_of, find_image
from provision.agent.docker.registries import split_name
from provision.agent.docker.stack_parts import Parts, remove
from provision.agent.docker.stack_specs import STACK_LABEL
from provision.agent.engine_api import Engine, EngineError
from provision.cluster.cluster import Cluster
from provision.cluster.connections.engines import engine_errors, engine_of, manager_of
from provision.compose.names import PREDEFINED_NETWORKS
from provision.compose.stack import Stack
from provision.errors import UsageError
from provision.stacks import stacks
from provision.stacks.releases import History, Release, Spec, image_of
from provision.stacks.versions import Versions, version_name

Progress = Callable[[str], None]


def roll_back(
    cluster: Cluster,
    name: str,
    number: int | None,
    options: stacks.DeployOptions,
    progress: Progress,
    *,
    runs_jobs: bool = False,
) -> Release:
    """Deploy a release again, remove the services that came after it, and return it.

    Parameters:
        number: None for the last good release, or for the one before if that one is running.
        runs_jobs: run the release's jobs again. An old migration may not fit a newer database.

    Raises:
        UsageError: there is no such release.
        TaskFailed: its tasks do not run.
    """
    engine = manager_of(cluster)[1]
    with engine_errors():
        history = History(engine, name)
        live = history.live()
        release = _choose(history, name, number, live)
        progress(f"returning to release {release.number} of {release.time}")
        skipped = [] if runs_jobs else release.jobs
        outdated = [job for job in release.differing(live) if job in skipped]
        for job in outdated:
            progress(f"note: {job} does not run again, and its work stays; --run-jobs runs it")
        specs = [spec for service, spec in release.services.items() if service not in skipped]
        stack = _stack(name, specs, release)
        versions = Versions(cluster, options, progress, progress)
        versions.restore(stack)
        # These go first, because they may hold a port or a volume that the release needs.
        surplus = [
            s for s in live if s in outdated or s not in (*release.services, *release.others)
        ]
        stacks.apply(
            cluster,
            stack,
            replace(options, check=True),
            progress if options.check else lambda line: None,
        )
        if not options.check:
            history.select(release, is_running=False)
            versions.make_current(release.services.values())
        for service in sorted(surplus):
            if not options.check:
                remove(engine, "services", service)
            progress(f"Removed service {service}")
        if not options.check:
            stacks.apply(cluster, stack, options, progress, is_unproven=True)
            history.select(release, is_running=True)
    return release


def _choose(history: History, stack: str, number: int | None, live: dict[str, Spec]) -> Release:
    current, known = history.current, {r.number: r for r in history.releases.values()}
    if current is None:
        raise UsageError(
            f"stack {stack} has no release, because no deployment of it was seen to succeed",
            hint=f"run `provision deploy stack {stack}` with files that work",
        )
    is_running = history.is_settled and set(current.differing(live)) <= set(current.jobs)
    if release := known.get(number or (current.parent if is_running else current.number)):
        return release
    raise UsageError(
        f"stack {stack} has no release {number or f'before release {current.number}, which runs'}",
        hint=f"run `provision deploy releases {stack}` to list the numbers for --to",
    )


def _stack(name: str, specs: list[Spec], release: Release) -> Stack:
    tasks = [spec["TaskTemplate"] for spec in specs]
    networks = {network["Target"] for task in tasks for network in task.get("Networks") or ()}

    def stored(title: str) -> list[Spec]:
        rows = (row for task in tasks for row in task["ContainerSpec"].get(f"{title}s") or ())
        return [{"name": row[f"{title}Name"]} for row in rows]

    attached = [{"name": n, "predefined": n in PREDEFINED_NETWORKS} for n in sorted(networks)]
    return Stack(
        name,
        attached,
        stored("Secret"),
        stored("Config"),
        specs,
        [],
        dependencies=release.dependencies,
    )


def prune(cluster: Cluster, name: str, keep: int, progress: Progress, *, check: bool) -> int:
    """Forget all but some releases, remove the stack's unneeded builds, and return their number.

    Raises:
        UsageError: the stack does not exist.
    """
    manager = manager_of(cluster)[1]
    with engine_errors():
        history = History(manager, name)
        live = history.live()
        own = [*map(image_of, live.values())]
        own += [image for release in history.releases.values() for image in release.images]
        if not own:
            raise UsageError(f"there is no stack {name}", hint="run `provision docker stack ls`")
        dropped = dict(list(history.releases.items())[:-keep])
        kept = [r for key, r in History(manager, "").releases.items() if key not in dropped]
        needed = {image for release in kept for image in release.images}
        for row in manager.get("/services"):
            needed.add(image_of(row["Spec"]))
            if row["Spec"]["Name"] not in live:  # Swarm's own rollback may need it.
                needed.add(image_of(row.get("PreviousSpec") or row["Spec"]))
        for release in dropped.values():
            progress(f"Forgot release {release.number}")
        if not check:
            history.keep_only(keep)
        Parts(manager, name, progress, check, 0).remove_old()
    repositories = {_short(split_name(image)[0]) for image in own}
    needed = {_short(image.partition("@")[0]) for image in needed}
    down, count = stacks.down_nodes(cluster, manager), 0
    for node in cluster.endpoints:
        if node in down:
            progress(f"warning: {node} is down, so it keeps its builds")
            continue
        with engine_errors(node):
            engine = engine_of(cluster, node)
            tags = {tag for row in engine.get("/images/json") for tag in row.get("RepoTags") or ()}
            for tag in sorted(tag for tag in tags - needed if split_name(tag)[0] in repositories):
                if _remove_build(engine, tag, name, check=check):
                    progress(f"Removed {tag} from {node}")
                    count += 1
    return count


def _short(image: str) -> str:
    """Return a name as an Engine lists it."""
    return image.removeprefix("docker.io/").removeprefix("library/")


def _remove_build(engine: Engine, tag: str, stack: str, *, check: bool) -> bool:
    """Remove a tag that a deployment has given, with the stack's ended tasks that hold it."""
    image = find_image(engine, tag)
    if (
        not image
        or "-" not in tag
        or tag != version_name(tag.rpartition("-")[0], content_of(image))
    ):
        return False
    holders = [
        c for c in engine.get("/containers/json", {"all": True}) if _short(c["Image"]) == tag
    ]
    if any(
        c["State"] not in ("exited", "created") or c["Labels"].get(STACK_LABEL) != stack
        for c in holders
    ):
        return False
    try:
        for path in (
            () if check else (*(f"/containers/{c['Id']}" for c in holders), f"/images/{tag}")
        ):
            engine.delete(path)
    except EngineError as error:
        if error.status not in (404, 409):
            raise
        return False
    return True
