"""Every finding has a repair or choices, and causes are repaired first."""

from itertools import product

from provision.access import repairs
from provision.access.view import Finding
from provision.cluster.commands.status import MISSING, SILENT, NodeStatus, Status
from provision.verify import checks, remedies
from provision.verify.checks import consul, monitoring, network_agents, services, swarm
from provision.verify.checks.base import Check, ClusterView
from tests.unit.verify.test_checks import NODES, findings_of, healthy
from tests.unit.verify.test_fault_matrix import members

SYMPTOM = Finding("n1", "is down", repair=repairs.BOOTSTRAP)


def test_no_command_is_suggested_while_a_cause_needs_a_person():
    cause = Finding("n1", "is full", choices=(repairs.by_hand("enlarge it"),), is_cause=True)
    assert remedies.first([SYMPTOM]) == repairs.BOOTSTRAP
    assert remedies.first([SYMPTOM, cause]) is None
    assert str(cause) == "n1 is full; you have to decide: enlarge it"


def test_commands_in_json_name_their_cluster():
    repair = remedies.document("shop", "swarm.nodes", SYMPTOM)["repair"]
    assert repair["command"] == ["provision", "--cluster", "shop", "bootstrap"]


def test_a_path_from_a_node_never_becomes_a_template():
    assert not repairs.on_node("n1", "chmod", "o=", "/{{ 7 * 7 }}", to="hide it").command


def test_every_built_in_check_declares_the_remedy_of_its_findings():
    built_in = [value for _, _, value in members(checks) if isinstance(value, Check)]
    built_in.append(monitoring.targets(NODES[0]))
    assert len(built_in) > 30
    assert [check.name for check in built_in if not check.repair] == []


def test_every_fault_of_a_node_has_a_repair_or_choices():
    versions = ("1", MISSING, SILENT)
    columns = product(("running", "stopped"), versions, ("manager", "locked", "inactive"), versions)
    for state, *programs in columns:
        node = NodeStatus("n1", "-", state, "manager", "-", *programs)
        findings = [finding for _, finding in Status(None, [node], [], []).findings]
        assert len(findings) == len(node.faults)
        assert all(finding.repair or finding.choices for finding in findings), node


def test_an_error_of_unknown_cause_does_not_advise_bootstrap():
    api = healthy()
    api.bodies["/configs/create"] = 500, "input/output error"
    findings = findings_of(swarm.write, api)
    assert [finding.choices for finding in findings] == [(repairs.READ_LOGS,)]
    assert remedies.first(findings) is None


def test_the_repair_of_a_check_does_not_replace_other_advice():
    api = healthy()
    api.unreachable = {"n4"}
    assert remedies.first(findings_of(consul.leader, api)) == repairs.CONNECT
    finding = Finding("n1", "is odd", hint="look at it").with_remedy(repairs.BOOTSTRAP)
    assert (finding.repair, finding.choices) == (None, (repairs.by_hand("look at it"),))


def test_a_lost_leader_is_neither_a_stopped_service_nor_a_node_to_restart():
    api = healthy()
    api.bodies["/services"] = api.bodies["/networks"] = 503, "The swarm does not have a leader"
    assert services.stopped_services(ClusterView(NODES, api)) == []
    (finding,) = findings_of(network_agents.gossip, api)
    assert finding.repair and not isinstance(finding, network_agents.CutOff)
