"""What `up` does, in order. This reaches no node."""

from collections.abc import Sequence
from dataclasses import dataclass

from provision.cluster.commands.up import inventory_plan
from provision.cluster.commands.up.announcement import Announce
from provision.cluster.commands.up.changes import UpPlan
from provision.cluster.commands.up.proposal import UpProposal
from provision.cluster.commands.up.request import UpRequest
from provision.cluster.commands.up.steps import (
    CloseRealServers,
    Connect,
    CreateMachines,
    Imitate,
    Install,
    Machines,
    OnSavedCluster,
    PrepareImage,
    ResizeRunning,
    SaveSettings,
)
from provision.cluster.model.changes import Effect, Verb
from provision.cluster.nodes import resize
from provision.cluster.rehearsal import real_servers
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.phases import Phase
from provision.cluster.steps.step import Step

Steps = Sequence[Step[Operation]]


def plan(proposal: UpProposal, request: UpRequest) -> list[Step[Operation] | Phase]:
    """Return the phases as the terminal shows them. One without steps is left out there."""
    machines = Machines(proposal.specs)
    is_rehearsal = proposal.cluster.declaration.is_rehearsal
    has_real_servers = real_servers.of_cluster(proposal.cluster) is not None
    return [
        Announce(proposal, question=_question(proposal.plan), notes=_adoptions(proposal)),
        Phase("Leaving nodes", _remove_nodes(proposal), _departed(proposal)),
        Phase("Node image", _prepare_image(proposal, request, machines)),
        Phase("Machines", _create_machines(proposal, request, machines)),
        *([Phase("Rehearsal", [Imitate()])] if is_rehearsal else []),
        *([Phase("Guard", [CloseRealServers()])] if has_real_servers else []),
        Phase("Connections", [Connect(proposal.survey)] if request.install else []),
        Phase("Restarts", _restart_resized_vms(proposal, request)),
        Phase(
            proposal.plan.software,
            _install_software(proposal, request, machines),
            counts_changes=True,
        ),
        SaveSettings(proposal.plan, machines, is_installed=request.install),
    ]


def _question(changes: UpPlan) -> str:
    if changes.new_servers:
        return changes.new_servers.question()
    return "Continue?" if changes.needs_approval else ""


def _adoptions(proposal: UpProposal) -> list[str]:
    """Return what the user reads before the question about existing servers."""
    changes = proposal.plan
    if not (proposal.is_shown and changes.new_servers):
        return []
    lines = changes.new_servers.lines()
    lines.append(f"`up` installs {changes.software} on each server, and restarts its Docker")
    has_inventory = any(changes.new.node(name).inventory for name in changes.new_servers.found)
    if has_inventory and changes.old is None:
        lines.append("to try the inventory on new machines instead, add --rehearse --cluster NAME")
    return lines


def _remove_nodes(proposal: UpProposal) -> Steps:
    """Promote, demote and remove nodes, while the cluster still has its saved declaration."""
    saved = inventory_plan.carry(proposal.present or proposal.cluster, proposal.cluster)
    return [OnSavedCluster(step, saved) for step in proposal.departures]


def _departed(proposal: UpProposal) -> str:
    counts = {verb: len(proposal.plan.nodes(verb)) for verb in ("remove", "demote", "promote")}
    return ", ".join(f"{count} {verb}d" for verb, count in counts.items() if count)


def _prepare_image(proposal: UpProposal, request: UpRequest, machines: Machines) -> Steps:
    step = PrepareImage(
        machines,
        baked=request.install,
        removed=proposal.full_plan.nodes("remove"),
        expected=_Effects.of(proposal).of_settings,
    )
    return [step]


def _create_machines(proposal: UpProposal, request: UpRequest, machines: Machines) -> Steps:
    changes = proposal.full_plan
    step = CreateMachines(
        machines,
        new=changes.new_nodes,
        stopped=changes.nodes("start"),
        resized=[name for name in changes.nodes("resize") if name not in changes.reboots],
        next_playbook="install" if request.install else "",
        expected=_Effects.of(proposal).of_creation,
    )
    return [step]


def _restart_resized_vms(proposal: UpProposal, request: UpRequest) -> Steps:
    changes = proposal.full_plan
    # After an interruption at the last machine, the installation finishes its restart.
    may_have_restarted = changes.old is not None and resize.needs_restart(proposal.cluster)
    may_be_unfinished = may_have_restarted and not request.install
    has_work = bool(changes.reboots) or may_be_unfinished
    if not changes.new.nodes or not has_work:
        return []
    expected = _Effects.of(proposal).of_reboots
    new = changes.new_nodes
    return [ResizeRunning(new, expected=expected, restarting=changes.reboots, wait=request.wait)]


def _install_software(proposal: UpProposal, request: UpRequest, machines: Machines) -> Steps:
    """Run playbooks/install.yml, which installs Docker and Consul."""
    if not request.install:
        return []
    is_new = proposal.plan.old is None
    step = Install(
        "install",
        machines=machines,
        asks_versions=bool(proposal.plan.changes or proposal.survey.silent or is_new),
        expected=_Effects.of(proposal).of_installation,
        restarting=proposal.full_plan.nodes("restart"),
        wait=request.wait,
    )
    return [step]


@dataclass(frozen=True, slots=True)
class _Effects:
    """The effects of the plan, by the phase that causes them. Departures name their own."""

    of_settings: Sequence[Effect]
    of_creation: Sequence[Effect]
    of_reboots: Sequence[Effect]
    of_installation: Sequence[Effect]

    @classmethod
    def of(cls, proposal: UpProposal) -> _Effects:
        changes = proposal.full_plan
        of_departures = [effect for step in proposal.departures for effect in step.effects()]
        remaining = [effect for effect in changes.effects if effect not in of_departures]
        created = changes.nodes("create")
        rebooted = changes.reboots
        of_settings = [effect for effect in remaining if effect.verb == Verb.REPLACE]
        of_creation = [effect for effect in remaining if effect.node in created]
        of_reboots = [effect for effect in remaining if effect.node in rebooted]
        assigned = {*of_settings, *of_creation, *of_reboots}
        of_installation = [effect for effect in remaining if effect not in assigned]
        return cls(of_settings, of_creation, of_reboots, of_installation)
