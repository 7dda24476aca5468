"""On generated clusters, no plan loses a quorum, or data that it has not named."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from provision.access.swarm import Member
from provision.cluster.commands.replace import SaveData
from provision.cluster.model.quorum import Quorum
from provision.cluster.nodes import planning, steps
from provision.cluster.nodes.data.selection import Selection
from provision.cluster.nodes.machine_steps import Destroy
from provision.cluster.nodes.planning import MembershipRequest
from provision.cluster.nodes.snapshot import ClusterState, NodesSnapshot
from provision.cluster.survey.model import Container, NodeSurvey, Service, Survey, Volume
from provision.errors import UsageError
from tests.declarations import declared

pytestmark = pytest.mark.scaled

ANONYMOUS = "a" * 64


def some(names, **sizes):
    return st.lists(st.sampled_from(names), unique=True, **sizes) if names else st.just([])


@st.composite
def snapshots(draw):
    """Return a cluster in which the swarm and Consul have a quorum, and maybe other failures."""
    size = draw(st.integers(2, 7))
    declaration = declared(size, 1)
    names = declaration.names
    managers = names[: draw(st.integers(1, size))]
    failed = draw(some(managers[1:], max_size=(len(managers) - 1) // 2))
    silent = dict.fromkeys(draw(some([*failed, *names[len(managers) :]])), "timed out")
    up = frozenset(names) - silent.keys()
    places = {name: frozenset(draw(some(names))) for name in ("db", "web")}
    services = tuple(
        Service(name, running_on=on, ran_on=on, allowed_on=frozenset(names))
        for name, on in places.items()
    )
    nodes = {}
    for name in sorted(up):
        mounted = draw(some(["data", ANONYMOUS])) if name in places["db"] else []
        volumes = [Volume(volume, name, services=("db",)) for volume in mounted]
        containers = [Container("db.1", name, service="db", volumes=(v,)) for v in mounted]
        for volume in draw(some(["own"])):
            volumes += [Volume(volume, name, containers=("plain",)), Volume("unused", name)]
            containers += [Container("plain", name, volumes=(volume,))]
        nodes[name] = NodeSurvey(
            name,
            swarm={"NodeID": name, "LocalNodeState": "active"},
            containers=tuple(containers),
            volumes=tuple(volumes),
            services=services if name == names[0] else None,
            available=up,
        )

    def member(name):
        role, state = "manager" if name in managers else "worker", "ready" if name in up else "down"
        reach = "" if role == "worker" else "reachable" if name in up else "unreachable"
        return Member(name, name, role, "active", state, name == names[0], reach, {}, "", "")

    consul = Quorum("Consul servers", {name: name not in failed for name in managers})
    state = ClusterState(list(map(member, names)), consul)
    return NodesSnapshot(declaration.with_managers(managers), Survey(nodes, silent), state, silent)


def effects_of(plan):
    return [effect for step in plan for effect in step.effects()]


def require_quorums(snapshot, plan):
    for votes in (dict(quorum.members) for quorum in snapshot.state.quorums):
        for step in plan:
            if isinstance(step, steps.Declare):
                for node in step.declaration.managers:
                    votes.setdefault(node.name, node.name in snapshot.survey.nodes)
            if isinstance(step, steps.Demote | steps.Leave):
                votes.pop(step.node, None)
            assert 2 * sum(votes.values()) > len(votes)


def require_named_losses(snapshot, plan, names, *, force, carried=()):
    survey, effects = snapshot.survey, effects_of(plan)
    deleted = {(e.node, e.name): e.loses_data for e in effects if e.verb == "delete"}
    assert {n for step in plan if isinstance(step, Destroy) for n in step.names} == set(names)
    for name in names:
        if name in survey.silent:
            assert deleted[name, "volumes"] or force
            continue
        for volume in survey.nodes[name].volumes:
            assert volume.name in carried or deleted[name, volume.name] == volume.is_used
    for step in plan:  # Each looks again, and finds nothing new in the same cluster.
        if isinstance(step, steps.Drain | steps.Leave | Destroy):
            assert all(
                deleted[e.node, e.name] == e.loses_data for e in step.disposal.effects(survey)
            )


@given(snapshots(), st.data(), st.booleans())
def test_several_changes_keep_both_quorums_and_name_all_losses(snapshot, data, force):
    nodes = snapshot.declaration.nodes
    removed = data.draw(some(snapshot.declaration.names))
    changed = data.draw(some([node.name for node in nodes if node.name not in removed]))
    demoted = [name for name in changed if snapshot.declaration.node(name).is_manager]
    request = MembershipRequest(
        [n for n in changed if n not in demoted], demoted, removed, force, True
    )
    try:
        plan = planning.plan_membership(snapshot, request)
    except UsageError:
        is_healthy = not (snapshot.unreachable or snapshot.state.consul.unreachable)
        assert not is_healthy or nodes[0].name in (*removed, *demoted)
        return
    require_quorums(snapshot, plan)
    require_named_losses(snapshot, plan, removed, force=force)


@given(snapshots(), st.data(), some(["data", "own"]), st.booleans())
def test_a_replacement_copies_or_names_each_volume(snapshot, data, carried, force):
    name = data.draw(st.sampled_from(snapshot.declaration.names))
    saving = SaveData(name, Selection())
    try:
        plan = planning.plan_replacement(snapshot, name, carried, saving, force=force, wait=1)
    except UsageError:
        assert snapshot.declaration.node(name).is_manager
        return
    require_quorums(snapshot, plan)
    require_named_losses(snapshot, plan, [name], force=force, carried=carried)
    order = [type(step) for step in plan if isinstance(step, steps.Drain | SaveData | Destroy)]
    assert order == [steps.Drain] * (name in snapshot.survey.nodes) + [SaveData, Destroy]


@given(snapshots(), st.data())
def test_a_drain_a_stop_and_a_removal_name_every_service_and_anonymous_volume(snapshot, data):
    survey = snapshot.survey
    name = data.draw(st.sampled_from(sorted(survey.nodes)))
    services = {service.name for service in survey.services if name in service.running_on}
    has_loss = ANONYMOUS in [volume.name for volume in survey.nodes[name].volumes]
    removal = planning.plan_machine_removal(snapshot, [name], force=True)
    require_named_losses(snapshot, removal, [name], force=True)
    drain = planning.plan_availability(snapshot, name, "drain", 1)
    for effects in map(effects_of, (drain, planning.plan_stop(snapshot, [name]), removal)):
        assert {effect.name for effect in effects if effect.kind == "service"} == services
        assert any(e.loses_data and e.name == ANONYMOUS for e in effects) == has_loss
