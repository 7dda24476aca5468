"""Turn the answers of nodes into a survey."""

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from ipaddress import ip_address, ip_network
from typing import Any

from provision.access import homes
from provision.access.swarm import ENDED_STATES, host_name_of
from provision.agent.cluster.survey.stored import may_hold_data
from provision.cluster.survey.model import Container, NodeSurvey, Service, Survey, Volume
from provision.cluster.survey.tasks import read_schedule

_CONSTRAINT = re.compile(r"\s*(\S+?)\s*([=!]=)\s*(.*?)\s*", re.DOTALL)


def read_node(name: str, answer: Mapping[str, Any], *, is_new: bool = False) -> NodeSurvey:
    """Return the survey of a node. Its volumes do not know their users yet.

    Raises:
        AttributeError, LookupError, TypeError, ValueError: the answer is malformed.
    """
    engine = answer.get("engine", {})
    swarm = engine.get("cluster")
    return NodeSurvey(
        name=name,
        host_name=str(answer["host_name"]),
        is_new=is_new,
        engine=str(engine.get("state", "")),
        engine_error=str(engine.get("error", "")),
        swarm=dict(engine.get("swarm", {})),
        containers=tuple(_container(name, row) for row in engine.get("containers", ())),
        volumes=tuple(_volume(name, row) for row in engine.get("volumes", ())),
        services=tuple(_service(row, swarm["nodes"]) for row in swarm["services"])
        if swarm
        else None,
        available=frozenset(
            host_name_of(row)
            for row in (swarm["nodes"] if swarm else ())
            if (row["Spec"]["Availability"], row["Status"]["State"]) == ("active", "ready")
        ),
        schedule=read_schedule(swarm),
        has_metrics=bool(answer.get("has_metrics")),
        owner=dict(answer.get("owner", {})),
        docker=dict(answer.get("docker", {})),
        consul=dict(answer.get("consul", {})),
        system=dict(answer.get("system", {})),
        network=dict(answer.get("network", {})),
    )


def mounted_paths(survey: Survey, node: NodeSurvey) -> list[str]:
    """Return the paths of a node to which its containers or the swarm's services may write."""
    users: list[Container | Service] = [*node.containers, *_services_for(survey, node)]
    return sorted({path for user in users for path in user.binds if may_hold_data(path)})


def with_users(survey: Survey, node: NodeSurvey, folders: Sequence[str] = ()) -> NodeSurvey:
    """Return a node's survey in which each volume names the services and containers that use it.

    Parameters:
        folders: the mounted paths that hold data. They are added to the volumes.
    """

    def used(volume: Volume) -> Volume:
        is_folder = volume.driver == "bind"

        def mounts(user: Service | Container) -> bool:
            return volume.name in (user.binds if is_folder else user.volumes)

        containers = list(filter(mounts, node.containers))
        candidates = _services_for(survey, node) if is_folder else survey.services
        services = {service.name for service in filter(mounts, candidates)}
        # No service declares the anonymous volume of a task, and without a manager none is known.
        services |= {
            task.service
            for task in containers
            if task.service
            and (survey.manager is None or (task.is_running and not volume.is_empty))
        }
        return replace(
            volume,
            services=tuple(sorted(services)),
            containers=tuple(sorted(c.name for c in containers if not c.service)),
        )

    volumes = [*node.volumes, *(Volume(path, node.name, "bind") for path in folders)]
    return replace(node, volumes=tuple(map(used, volumes)))


def _services_for(survey: Survey, node: NodeSurvey) -> list[Service]:
    return [s for s in survey.services if node.name in s.allowed_on | s.ran_on]


def _volume(node: str, row: Mapping[str, Any]) -> Volume:
    return Volume(
        name=str(row["name"]),
        node=node,
        driver=str(row["driver"]),
        is_local=bool(row["local"]),
        is_empty=bool(row.get("empty")),
        is_portable=bool(row.get("portable")),
    )


def _container(node: str, row: Mapping[str, Any]) -> Container:
    return Container(
        name=str(row["name"]),
        node=node,
        is_running=bool(row["running"]),
        service=str(row["service"]),
        restart=str(row.get("restart", "no")),
        task=str(row.get("task", "")),
        is_temporary=bool(row.get("temporary")),
        volumes=tuple(map(str, row["volumes"])),
        binds=tuple(map(str, row["binds"])),
    )


def _service(row: Mapping[str, Any], nodes: Sequence[Mapping[str, Any]]) -> Service:
    names = {node["ID"]: host_name_of(node) for node in nodes}
    tasks = [(names[task["node"]], task["state"]) for task in row["tasks"] if task["node"] in names]
    home = homes.constraint(row["name"])
    constraints = tuple(str(text) for text in row["constraints"] if not homes.is_constraint(text))
    return Service(
        name=str(row["name"]),
        mode=str(row["mode"]),
        replicas=int(row["replicas"]),
        constraints=constraints,
        has_home=any(map(homes.is_constraint, row["constraints"])),
        is_disposable=bool(row.get("disposable")),
        expendable=tuple(map(str, row.get("expendable", ()))),
        volumes=tuple(map(str, row["volumes"])),
        binds=tuple(map(str, row["binds"])),
        running_on=frozenset(name for name, state in tasks if state not in ENDED_STATES),
        ran_on=frozenset(
            [*(name for name, _ in tasks), *(host_name_of(n) for n in nodes if meets(n, home))]
        ),
        allowed_on=frozenset(
            host_name_of(node) for node in nodes if all(meets(node, text) for text in constraints)
        ),
    )


def meets(node: Mapping[str, Any], constraint: str) -> bool:
    """Return whether a node, as the Engine's ``/nodes`` lists it, meets a placement constraint.

    Source: https://docs.docker.com/reference/cli/docker/service/create/#constraint
    """
    match = _CONSTRAINT.fullmatch(constraint)
    if match is None:
        return False
    key, operator, expected = match.groups()
    description = node.get("Description") or {}
    platform = description.get("Platform") or {}
    actual = {
        "node.id": node["ID"],
        "node.hostname": host_name_of(node),
        "node.role": node["Spec"]["Role"],
        "node.ip": node["Status"].get("Addr", ""),
        "node.platform.os": platform.get("OS", ""),
        "node.platform.arch": platform.get("Architecture", ""),
    }.get(key.lower())
    for prefix, owner in (("node", node["Spec"]), ("engine", description.get("Engine") or {})):
        if key.lower().startswith(f"{prefix}.labels."):
            actual = (owner.get("Labels") or {}).get(key.split(".", 2)[2], "")
    if actual is None:
        return False
    is_equal = str(actual).lower() == expected.lower()
    if key.lower() == "node.ip":
        with suppress(ValueError):
            is_equal = ip_address(actual) in ip_network(expected, strict=False)
    return is_equal == (operator == "==")
