"""Recognize a node that cannot be reached because it has got another address."""

from collections.abc import Sequence
from contextlib import suppress

from provision.access import ports, repairs
from provision.access.swarm import answering_manager
from provision.access.view import ClusterView, Finding, NoAnswer, Node
from provision.agent.cluster import vitals
from provision.cluster.survey.node_faults import NodeStatus
from provision.verify.checks.machines import RESTORE_ADDRESS, LostAddress
from provision.verify.checks.swarm import ready_nodes


def find(view: ClusterView, rows: Sequence[NodeStatus], *, servers: Sequence[str]) -> list[Finding]:
    """Return a finding if one node is silent, and one unknown address calls the managers instead.

    Nothing is sent to that address.

    Parameters:
        servers: the names of the existing servers, whose network provision does not configure.
    """
    silent = [row for row in rows if row.state == "running" and row.problem]
    if len(silent) != 1:
        return []

    def callers(manager: Node) -> list[str]:
        return view.call(manager, vitals.callers, ports.SWARM, action="list its connections")

    answers, _ = view.ask_each([n for n in view.managers if n.name != silent[0].name], callers)
    addresses = {str(address) for answer in answers.values() for address in answer}
    unknown = addresses - {row.address for row in rows}
    if len(unknown) != 1:
        return []
    # A machine may call from a second address.
    if silent[0].address in addresses and _is_ready(view, silent[0].name):
        return []
    name, address, choice = silent[0].name, unknown.pop(), RESTORE_ADDRESS
    if name not in servers:
        choice = repairs.provision("machine restart", name, to="give it its address again")
    finding = LostAddress(
        name,
        f"seems to have the address {address} instead of {silent[0].address}",
        "it does not answer, and that address connects to the managers",
        str(choice),
        choices=(choice,),
        is_cause=True,
        explains=("machine", "docker", "swarm", "consul"),
    )
    return [finding]


def _is_ready(view: ClusterView, name: str) -> bool:
    with suppress(NoAnswer):
        return name in ready_nodes(view, answering_manager(view))
    return False
