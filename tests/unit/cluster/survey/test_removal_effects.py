"""What the removal of nodes stops, moves and deletes, and who must approve it."""

import dataclasses
from collections.abc import Mapping, Sequence
from typing import Any

import pytest

from provision.cluster.model.changes import Effect
from provision.cluster.steps.consent import Consent
from provision.cluster.survey.answers import meets, mounted_paths, read_node, with_users
from provision.cluster.survey.effects import (
    of_ended_tasks,
    of_eviction,
    of_removal,
    of_temporary_containers,
    refuse_stranded,
    volumes_on,
)
from provision.cluster.survey.model import Container, NodeSurvey, Service, Survey, Volume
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
    effects = of_removal(nodes, ["n2"], **options)
    return [effect.name for effect in effects if effect.loses_data and effect.destroys]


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
    assert [effect.loses_data for effect in effects] == [True, False]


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


A, B, C, D = (letter * 64 for letter in "abcd")


def with_node(*services: Service, **fields: Any) -> Survey:
    """Return the survey of a manager n1 with these services, and of a node n2 with these fields."""
    manager = NodeSurvey("n1", services=services, available=frozenset({"n1"}))
    return Survey({"n1": manager, "n2": NodeSurvey("n2", **fields)})


def test_only_anonymous_volumes_with_files_end_with_their_temporary_containers() -> None:
    containers = (Container("rm", "n2", is_temporary=True), Container("lasting", "n2"))
    volumes = (
        Volume(A, "n2", containers=("rm",)),
        Volume(B, "n2", containers=("rm",), is_empty=True),
        Volume(C, "n2", containers=("rm", "lasting")),
        Volume(D, "n2"),
        Volume("named", "n2", containers=("rm",)),
    )
    effects = of_temporary_containers(with_node(containers=containers, volumes=volumes), "n2")
    assert [effect.name for effect in effects] == [A]


def test_only_anonymous_volumes_with_files_end_with_the_tasks_that_mount_them() -> None:
    containers = (
        Container("db.1", "n2", service="db", volumes=(A, B, "named")),
        Container("web.1", "n2", service="web", volumes=(C,)),
        Container("plain", "n2", volumes=(D,)),
    )
    volumes = tuple(Volume(name, "n2", is_empty=name == B) for name in (A, B, C, D, "named"))
    nodes = with_node(containers=containers, volumes=volumes)
    assert [effect.name for effect in of_ended_tasks(nodes, "n2")] == [A, C]
    assert [effect.name for effect in of_ended_tasks(nodes, "n2", ["db"])] == [A]


def test_a_server_keeps_what_a_machine_loses() -> None:
    volumes = (
        Volume("data", "n2", services=("db",)),
        Volume(A, "n2", services=("db",)),
        Volume("unused", "n2"),
        Volume("nfs", "n2", is_local=False, services=("db",)),
    )
    containers = (Container("plain", "n2"), Container("db.1", "n2", service="db"))
    nodes = with_node(volumes=volumes, containers=containers, has_metrics=True)
    assert [effect.name for effect in of_removal(nodes, ["n2"], kept=["n2"])] == ["data"]
    kinds = [effect.kind for effect in of_removal(nodes, ["n2"])]
    assert kinds == ["container", "folder", "volume", "volume", "volume"]


def test_a_silent_node_has_the_data_of_the_services_that_ran_or_can_only_run_there() -> None:
    here, both = frozenset({"n2"}), frozenset({"n1", "n2"})
    manager = with_node(
        Service("ran", volumes=("one",), ran_on=here, allowed_on=both),
        Service("bound", binds=("/srv/two", "/proc"), allowed_on=here),
        Service("free", volumes=("three",), allowed_on=both),
    ).nodes["n1"]
    nodes = Survey({"n1": manager}, {"n2": "timed out"})
    assert [volume.name for volume in volumes_on(nodes, "n2")] == ["one", "/srv/two"]


def test_a_service_that_cannot_leave_is_named_with_its_own_data_only() -> None:
    here = frozenset({"n2"})
    volumes = (Volume("data", "n2", services=("db",)), Volume("other", "n2"))
    idle = Service("idle", allowed_on=here)
    nodes = with_node(
        idle, Service("db", running_on=here, allowed_on=here, has_home=True), volumes=volumes
    )
    assert "its data in data;" in of_eviction(nodes, "n2", ["n2"])[0].details
    with pytest.raises(UsageError, match=r"nodes:\s+service db .* its data in data$"):
        refuse_stranded(nodes, ["n2"])
