"""Find the node that blocked ports have in common, and the command that opens them."""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import replace

from provision.access import repairs
from provision.access.view import CLUSTER, ClusterView, Finding, NoAnswer, Node
from provision.agent.cluster import vitals
from provision.verify.checks import firewall_advice
from provision.verify.checks.firewall_advice import Fix
from provision.verify.checks.paths import ESP, Link, Measurement, is_overlay


def causes(view: ClusterView, measurement: Measurement) -> list[Finding]:
    """Return blocked ports as the fault of one node if they all involve it, else of the cluster."""
    required = {link: error for link, error in measurement.blocked.items() if link.port.is_required}
    measurement, links = replace(measurement, blocked=required), list(required)
    if not links:
        return []
    fixes = firewall_advice.fixes(view, measurement, _shut(measurement))
    if node := _culprit(view, links, fixes):
        return [_of_node(view, measurement, node, fixes)]
    details = [finding.statement for finding in firewall_advice.blocked_ports(measurement)]
    finding = _cause(CLUSTER, "has blocked ports", "; ".join(details), links)
    return [_with_fixes(finding, fixes)]


def _shut(measurement: Measurement) -> set[str]:
    """Return the nodes that get nothing at all from some node. Probes do not test replies."""
    pairs = {(link.sender, link.receiver) for link in measurement.blocked}
    for link in measurement.tried:
        if link.port.is_required and link not in measurement.blocked:
            pairs.discard((link.sender, link.receiver))
    return {receiver.name for _, receiver in pairs}


def _cause(subject: str, problem: str, reason: str, links: Iterable[Link]) -> Finding:
    # A node stays a member without its overlay networks.
    parts = {link.port.part for link in links if not is_overlay(link.port) and link.port != ESP}
    return Finding(
        subject, problem, reason, is_final=True, is_cause=True, explains=tuple(sorted(parts))
    )


def _culprit(view: ClusterView, links: Sequence[Link], fixes: Sequence[Fix]) -> Node | None:
    """Return the node at one end of all links. Of two, it is the one whose firewall drops."""
    ends = [n for n in view.nodes if all(n in (link.sender, link.receiver) for link in links)]
    if len(ends) > 1:
        guarded = {name for fix in fixes if fix.firewall for name in fix.members}
        ends = [n for n in ends if n.name in guarded or _outgoing_fix(view, n, links)]
    return ends[0] if len(ends) == 1 else None


def _of_node(
    view: ClusterView, measurement: Measurement, node: Node, fixes: Sequence[Fix]
) -> Finding:
    links = list(measurement.blocked)
    inbound = [fix for fix in fixes if node.name in fix.members]
    # The fix for a group of equal firewalls also suits this node alone.
    own = [replace(fix, nodes=node.name, members=(node.name,)) for fix in inbound if fix.firewall]
    own += filter(None, [_outgoing_fix(view, node, links)])
    if firewalls := " and ".join(dict.fromkeys(fix.firewall for fix in own)):
        reason = f"it has rules in {firewalls} that drop packets"
    else:
        reason = firewall_advice.send_error(measurement) or "its own firewall has no such rule"
    ports = firewall_advice.port_names(link.port for link in links)
    finding = _cause(node.name, f"is cut off from other nodes on {ports}", reason, links)
    return _with_fixes(finding, own or inbound or fixes)


def _outgoing_fix(view: ClusterView, node: Node, links: Sequence[Link]) -> Fix | None:
    sent = [link for link in links if link.sender == node]
    program = "ip6tables" if ":" in node.address else "iptables"
    if not sent:
        return None
    with suppress(NoAnswer):
        if view.call(node, vitals.drops_outgoing, program, action="read its firewall"):
            return firewall_advice.outgoing_fix(node, sent)
    return None


def _with_fixes(finding: Finding, fixes: Sequence[Fix]) -> Finding:
    """Add the remedy. It is a choice, because a firewall belongs to the machine's owner."""
    one_command_suffices = len({fix.members for fix in fixes}) == 1
    if one_command_suffices and all(fix.commands for fix in fixes):
        script = "; ".join(command for fix in fixes for command in fix.commands)
        remarks = dict.fromkeys(part for fix in fixes for part in fix.remark.split("; "))
        hosts, purpose = ",".join(fixes[0].members), "open these ports to the other nodes"
        choice = repairs.script_on_nodes(hosts, script, to=purpose)
        return replace(finding, hint="; ".join([str(choice), *remarks]), choices=(choice,))
    hint = "; ".join(str(fix.finding()) if fix.firewall else fix.remark for fix in fixes)
    return replace(finding, hint=hint, choices=(repairs.by_hand(hint),))
