"""Show the plan of `up` for approval before it adopts servers or changes the members."""

from dataclasses import replace
from typing import NoReturn

from provision.cluster.commands.up.changes import UpPlan, with_changes
from provision.cluster.commands.up.dry_run import with_dry_run
from provision.cluster.commands.up.proposal import UpProposal
from provision.cluster.model.changes import Effect
from provision.cluster.servers import ShownServers
from provision.cluster.steps.caller import current
from provision.cluster.steps.consent import Consent
from provision.errors import UsageError
from provision.transport.pool import SessionPool


class Review:
    """Shows the plan of one `up`, which plans again after a question or a wait for the lock.

    The executor calls ``show`` after the planner, and asks the question as for any other command.

    Parameters:
        servers: those that the user has seen.
    """

    def __init__(self, servers: ShownServers, *, reviews_adoption: bool) -> None:
        self._answers = current().consent
        self._has_agreed = self._answers.yes and not reviews_adoption
        self._plans: list[UpPlan] = []
        self._servers = servers
        self._has_shown = False

    @property
    def consent(self) -> Consent:
        """Return the consent that the executor asks."""
        return replace(self._answers, show_effect=self._show_effect)

    def show(self, snapshot: UpProposal, sessions: SessionPool, *, install: bool) -> UpProposal:
        """Show a plan once if it needs approval, and return the snapshot with what was shown.

        Raises:
            UsageError: the plan needs an approval that nobody can give.
            MachineError: the new servers are not those of the first plan.
        """
        plan = snapshot.plan
        self._servers.require_same(plan.new_servers)
        is_shown = current().check or (self._needs_review(plan) and not self._has_shown)
        if is_shown and install:
            plan = with_dry_run(snapshot, sessions)
        elif self._plans:  # The slow dry run is not repeated, but its restarts are still due.
            restarts = [change for change in self._plans[-1].changes if change.verb == "restart"]
            plan = with_changes(plan, restarts, snapshot.survey)
        if is_shown:
            self._answers.show_plan(snapshot.cluster.name, plan)
        self._plans.append(plan)
        self._has_shown |= is_shown
        return replace(snapshot, checked_plan=plan, is_shown=self._has_shown)

    def _needs_review(self, plan: UpPlan) -> bool:
        """With --yes, ``Announce`` reports an adoption, which needs no slow dry run."""
        return plan.changes_members if self._has_agreed else plan.needs_approval

    def _show_effect(self, effect: Effect) -> None:
        """Leave effects that need no answer to ``Announce``, which shows them after the heading."""
        if self._has_shown or effect.loses_data:
            self._answers.announce([effect])


def refuse_plan(name: str, plan: UpPlan) -> NoReturn:
    """Be the ``show_plan`` of a caller that cannot approve a plan."""
    if plan.new_servers:
        raise UsageError(
            f"this would adopt these existing servers: {', '.join(plan.new_servers.found)}",
            hint="pass `approve=lambda plan: None` to confirm it",
        )
    raise UsageError(
        f"this would {'remove or demote' if plan.reduces else 'reconfigure'} nodes",
        hint="run `provision plan` to see which ones",
    )
