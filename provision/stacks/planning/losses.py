"""Refuse a plan that separates tasks from their files, unless the user has accepted that."""

from provision.access import homes
from provision.errors import UsageError
from provision.stacks.planning.plan import StackPlan
from provision.stacks.request import StackRequest

DISPOSE = f"add the label `{homes.SETTING}: {homes.DISPOSABLE}`"
SHARE = f"add the label `{homes.SETTING}: {homes.SHARED}`"

_ACCEPT = "to go on without these files, add --delete-volumes, which deletes no named volume"


def refuse_losses(plan: StackPlan, request: StackRequest) -> None:
    """Raise UsageError for a plan's losses, or list them as warnings if they are accepted."""
    if not plan.losses or plan.questions:
        return
    if request.options.delete_volumes:
        for problem in plan.losses:
            plan.warn(problem)
        return

    # A remedy is an edit of the files, which neither a rollback nor a removal reads.
    remedies = dict.fromkeys(plan.losses.values()) if request.stack.files else {}
    lines = "".join(f"\n  {problem}" for problem in plan.losses)
    raise UsageError(
        f"nothing was changed, because stack {plan.snapshot.stack} would go on without some of "
        f"its files:{lines}",
        hint="; ".join(filter(None, [*remedies, _ACCEPT])),
    )
