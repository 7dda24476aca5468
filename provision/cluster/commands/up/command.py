"""`provision up`: declare, observe, plan, execute. ``plan`` lists what it does, in order."""

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from provision.cluster.commands.up.changes import UpPlan
from provision.cluster.commands.up.decide import decide
from provision.cluster.commands.up.declare import declare
from provision.cluster.commands.up.observe import observe_cluster
from provision.cluster.commands.up.plan import plan
from provision.cluster.commands.up.request import UpRequest
from provision.cluster.commands.up.requirements import with_driver_warnings, with_requirements
from provision.cluster.commands.up.result import Up
from provision.cluster.commands.up.review import Review
from provision.cluster.connections.each_machine import raise_failures
from provision.cluster.executor.execution import Execution, execute
from provision.cluster.project.project_links import linked
from provision.cluster.servers import ShownServers
from provision.cluster.steps.consent import Consent
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.phases import Phase
from provision.cluster.steps.step import Step
from provision.report.command_output import CommandOutput


def up(
    workspace: Path,
    name: str,
    request: UpRequest,
    output: CommandOutput,
    approve: Callable[[UpPlan], None] | None = None,
    consent: Consent | None = None,
    shown_servers: ShownServers | None = None,
) -> Up:
    """Create missing machines, and install Docker and Consul; see ``provision.cluster.up``.

    Parameters:
        shown_servers: those of the calling command's question. No others are adopted.
    """
    review = Review(approve, consent, shown_servers or ShownServers())
    seconds: dict[str, float] = {}

    def steps(execution: Execution) -> list[Step[Operation] | Phase]:
        sessions = execution.sessions
        execution.cleanup.enter_context(linked(execution.store))
        declared = declare(execution.store, request)
        snapshot = observe_cluster(declared, sessions, execution.progress)
        proposal = decide(snapshot)
        raise_failures(proposal.failures, "cannot be adopted")
        proposal = with_requirements(proposal, request, sessions)
        if execution.check:
            proposal = with_driver_warnings(proposal)
        execution.cluster = proposal.cluster
        wanted = declared.request
        proposal = review.show(proposal, sessions, install=wanted.install, check=execution.check)
        return plan(proposal, wanted)

    result: Up = execute(
        workspace,
        name,
        steps,
        consent=review.consent,
        lists_steps=False,  # The review shows what `plan` shows.
        progress=output.progress,
        output=output,
        durations=seconds.update,
    )
    return replace(result, seconds=seconds, notices=tuple(output.notices))
