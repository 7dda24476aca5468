"""What the removal of nodes stops, moves and deletes, and who must approve it."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping, Sequence
from typing import Any

import pytest

from provision.cluster.model.changes import Effect
from provision.cluster.steps.consent import Consent
from provision.cluster.survey.answers import meets, mounted_paths, read_node, with_users
from provision.cluster.survey.effects import of_removal, refuse_stranded
from provision.cluster.survey.model import Survey
from provision.errors import UsageError

LOSS = Effect("delete", "volume", "data", "n2", "used by service db", loses_data=True)


def member(name: str, availability: str = "active") -> dict[str, Any]:
    return {
        "ID": f"id-{name}",
        "Description": {"Hostname": name},
        "Spec": {"Role": "worker", "Availability": availability, "Labels": {"disk": "ssd"}},
        "Status": {"State": "ready", "Addr": "10.0.0.2"},
    }


def service(state: str = "running", **values: Any) -> dict[str, Any]:
    """Return the service db, with a task on n2."""
    tasks = [{"node": "id-n2", "state": state}]
    defaults = {"mode": "Replicated", "replicas": 1, "constraints": [], "binds": []}
    return {"name": "db", "volumes": ["data"], "tasks": tasks, **defaults, **values}


def container(**values: Any) -> dict[str, Any]:
    return {"name": "c", "running": True, "service": "", "volumes": ["data"], "binds": [], **values}


def survey(
    services: Sequence[Mapping[str, Any]] | None = (),
    containers: Sequence[Mapping[str, Any]] = (),
    *,
    is_silent: bool = False,
    manager: str = "active",
    **volume: Any,
) -> Survey:
    """Return the survey of a manager n1, and of a worker n2 with the volume data."""
    swarm = {"nodes": [member("n1", manager), member("n2")], "services": services}
    engines = {
        "n1": {"cluster": swarm} if services is not None else {},
        "n2": {
            "swarm": {"LocalNodeState": "active"},
            "containers": containers,
            "volumes": [{"name": "data", "driver": "local", "local": True, **volume}],
        },
    }
    nodes = {name: read_node(name, {"host_name": name, "engine": e}) for name, e in engines.items()}
    silent = {"n2": "timed out"} if is_silent else {}
    known = Survey({name: node for name, node in nodes.items() if name not in silent})
    return Survey({name: with_users(known, node) for name, node in known.nodes.items()}, silent)


def losses(nodes: Survey, **options: Any) -> list[str]:
    return [effect.name for effect in of_removal(nodes, ["n2"], **options) if effect.loses_data]


@pytest.mark.parametrize(
    ("nodes", "expected"),
    [
        (survey(), []),
        (survey([service()]), ["data"]),
        (survey([service(replicas=0, tasks=[])]), ["data"]),
        (survey([service()], local=False), []),
        (survey([], [container(running=False)]), ["data"]),
        (survey([], [container(service="removed", running=False)]), []),
        (survey([service(volumes=[])], [container(service="db")]), ["data"]),
        (survey([service(volumes=[])], [container(service="db")], empty=True), []),
        (survey(None), ["data"]),
    ],
    ids=[
        *("unused", "service", "scaled to 0", "file server", "stopped container", "old task"),
        *("anonymous", "anonymous and empty", "no manager"),
    ],
)
def test_only_a_local_volume_in_use_is_a_loss(nodes: Survey, expected: list[str]) -> None:
    assert losses(nodes) == expected


def test_a_silent_node_is_not_empty_and_force_accepts_only_the_unknown() -> None:
    assert losses(survey(is_silent=True)) == ["volumes"]
    assert losses(survey(is_silent=True), force=True) == []
    assert losses(survey([service("orphaned")], is_silent=True), force=True) == ["data"]


def test_a_server_keeps_its_volume_but_the_service_moves_without_it() -> None:
    effects = of_removal(survey([service()]), ["n2"], kept=["n2"])
    assert [(effect.verb, effect.name) for effect in effects] == [("move", "db"), ("keep", "data")]
    assert "without the data in data" in str(effects[0])
    assert not any(effect.loses_data for effect in effects)


def test_system_paths_are_no_data() -> None:
    binds = ["/", "/etc", "/etc/letsencrypt", "/proc/1", "/srv/db", "/var/run/docker.sock"]
    nodes = survey([service(binds=binds)])
    assert mounted_paths(nodes, nodes.nodes["n2"]) == ["/etc/letsencrypt", "/srv/db"]


@pytest.mark.parametrize(
    "nodes",
    [
        survey([service(constraints=["node.hostname==n2"])]),
        survey([service(constraints=["node.hostname != n1"], tasks=[])]),
        survey([service()], manager="drain"),
    ],
)
def test_a_service_that_has_no_other_node_is_refused(nodes: Survey) -> None:
    with pytest.raises(UsageError, match=r"service db can run only on n2 .* data in data"):
        refuse_stranded(nodes, ["n2"])


@pytest.mark.parametrize(
    ("nodes", "verbs"),
    [
        (survey([service()]), ["move"]),
        (survey([service(mode="Global", replicas=0)]), ["stop"]),
        (survey([service("shutdown", constraints=["node.hostname==n2"], replicas=0)]), []),
        (survey([service(constraints=["node.hostname==n2"])], is_silent=True), ["stop"]),
    ],
)
def test_other_services_are_named_but_not_refused(nodes: Survey, verbs: list[str]) -> None:
    refuse_stranded(nodes, ["n2"])
    assert [e.verb for e in of_removal(nodes, ["n2"]) if e.kind == "service"] == verbs


@pytest.mark.parametrize(
    ("constraint", "expected"),
    [
        ("node.hostname == N2", True),
        ("node.role==manager", False),
        ("node.labels.disk == ssd", True),
        ("node.labels.zone != a", True),
        ("engine.labels.disk == ssd", False),
        ("node.ip == 10.0.0.0/24", True),
        ("node.color != red", False),
    ],
)
def test_constraints_are_evaluated(constraint: str, expected: bool) -> None:
    assert meets(member("n2"), constraint) is expected


def test_yes_approves_everything_but_a_loss() -> None:
    lines: list[str] = []
    Consent(yes=True, show=lines.append).ask([Effect("delete", "volume", "spare", "n2")])
    Consent(yes=True, delete_volumes=True, show=lines.append).ask([LOSS])
    assert lines == [
        "will be deleted: volume spare on n2",
        "will be deleted: volume data on n2 (used by service db)",
    ]
    with pytest.raises(UsageError, match="volume data on n2") as refusal:
        Consent(yes=True, prompt=pytest.fail).ask([LOSS])
    assert "--delete-volumes" in str(refusal.value.hint)
    with pytest.raises(UsageError, match="needs confirmation"):
        Consent(delete_volumes=True).ask([LOSS])


def test_the_question_on_a_terminal_names_the_loss() -> None:
    questions: list[str] = []
    Consent(prompt=questions.append).ask([LOSS], "Remove n2?")
    assert questions == [
        "This deletes data for good: volume data on n2 (used by service db). Remove n2?"
    ]


def test_a_name_from_a_node_cannot_forge_a_line() -> None:
    effect = Effect("delete", "volume", "a\x1b[2K\nnothing would change", "n2")
    assert str(effect) == "will be deleted: volume a nothing would change on n2"


def test_force_does_not_give_up_a_disk_that_cannot_be_listed() -> None:
    silent = survey(is_silent=True)
    (name,) = silent.silent
    disk = dataclasses.replace(survey().nodes[name], engine_error="too large")
    assert losses(dataclasses.replace(silent, disks={name: disk}), force=True) == ["volumes"]
