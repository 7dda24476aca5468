"""`provision up`: declare, observe, plan, execute. ``plan`` lists what it does, in order."""

from dataclasses import replace
from pathlib import Path

from provision.cluster.commands.up.decide import decide
from provision.cluster.commands.up.declare import declare
from provision.cluster.commands.up.observe import observe_cluster
from provision.cluster.commands.up.plan import plan
from provision.cluster.commands.up.request import UpRequest
from provision.cluster.commands.up.requirements import with_driver_warnings, with_requirements
from provision.cluster.commands.up.result import Up
from provision.cluster.commands.up.review import Review
from provision.cluster.connections.each_machine import raise_failures
from provision.cluster.executor.execution import Draft, Execution, execute
from provision.cluster.project.project_links import linked
from provision.cluster.servers import ShownServers
from provision.cluster.steps.caller import current, showing


def up(
    workspace: Path,
    name: str,
    request: UpRequest,
    shown_servers: ShownServers | None = None,
    *,
    reviews_adoption: bool = False,
) -> Up:
    """Create missing machines, and install Docker and Consul; see ``provision.cluster.up``.

    Parameters:
        shown_servers: those of the calling command's question. No others are adopted.
        reviews_adoption: show the plan of an adoption even if the caller has agreed in advance.
    """
    review = Review(shown_servers or ShownServers(), reviews_adoption=reviews_adoption)
    seconds: dict[str, float] = {}

    def steps(execution: Execution) -> Draft:
        sessions = execution.sessions
        execution.cleanup.enter_context(linked(execution.store))
        declared = declare(execution.store, request)
        snapshot = observe_cluster(declared, sessions, current().output.progress)
        proposal = decide(snapshot)
        raise_failures(proposal.failures, "cannot be adopted")
        proposal = with_requirements(proposal, request, sessions)
        if current().check:
            proposal = with_driver_warnings(proposal)
        execution.cluster = proposal.cluster
        wanted = declared.request
        return Draft(lambda: plan(review.show(proposal, sessions, install=wanted.install), wanted))

    with showing() as output:
        result: Up = execute(
            workspace,
            name,
            steps,
            consent=review.consent,
            lists_steps=False,  # The review shows what `plan` shows.
            durations=seconds.update,
        )
    return replace(result, seconds=seconds, notices=tuple(output.notices))
