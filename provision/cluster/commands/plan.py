"""`provision plan`: show what `up` and `bootstrap` would change. This changes nothing."""

from dataclasses import replace
from pathlib import Path

from provision.cluster.commands.up.changes import UpPlan
from provision.cluster.commands.up.decide import decide
from provision.cluster.commands.up.declare import declare
from provision.cluster.commands.up.dry_run import with_dry_run
from provision.cluster.commands.up.observe import machines_of, observe_cluster
from provision.cluster.commands.up.proposal import UpProposal
from provision.cluster.commands.up.request import UpRequest
from provision.cluster.commands.up.requirements import with_driver_warnings, with_requirements
from provision.cluster.nodes.data import saved_volumes
from provision.cluster.steps.operation import convert_no_answer
from provision.cluster.survey import effects
from provision.cluster.survey.look import with_disks
from provision.errors import ProvisionError
from provision.machines.driver import Progress
from provision.machines.store import ClusterStore
from provision.transport.pool import SessionPool


def plan(
    workspace: Path,
    name: str,
    request: UpRequest,
    progress: Progress = lambda machine, line: None,
) -> UpPlan:
    """Return the changes that `up` would make with the same request.

    If all machines stay as they are, the plan also contains the changes of `bootstrap`. If `up`
    would refuse a server or lacks a requirement, the plan is returned with these ``failures``.

    Raises:
        UsageError: `up` would refuse the request itself.
    """
    with SessionPool() as sessions, convert_no_answer():
        declared = declare(ClusterStore(workspace, name), request)
        proposal = decide(observe_cluster(declared, sessions, progress))
        failures = dict(proposal.failures)
        try:
            proposal = with_driver_warnings(with_requirements(proposal, request, sessions))
        except ProvisionError as obstacle:
            proposal = replace(proposal, plan=_with_losses(proposal))
            failures[f"cluster {name}"] = obstacle
        result = with_dry_run(proposal, sessions) if request.install else proposal.plan
        return replace(result, failures={**result.failures, **failures})


def _with_losses(proposal: UpProposal) -> UpPlan:
    """Return a plan that cannot run yet, with the losses that the nodes and their disks show."""
    result, present = proposal.plan, proposal.present
    leaving = result.nodes("remove")
    losses = []
    if present and leaving:
        survey = with_disks(proposal.survey, present, machines_of(present, present), leaving)
        effects.refuse_stranded(survey, leaving)
        losses = effects.of_removal(survey, leaving)
        losses += saved_volumes.of_removal(present.store, leaving)
    return replace(result, effects=[*losses, *result.effects])
