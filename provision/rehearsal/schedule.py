"""Run a rehearsal turn by turn, and repeat a turn that turns out to need more machines."""

from collections.abc import Callable, Sequence
from dataclasses import replace

from provision import grouping
from provision.machines.driver import DoesNotFit
from provision.notices import Notice
from provision.printing import echo, heading, inform
from provision.rehearsal.choice.stand_ins import NeedsMoreHosts
from provision.rehearsal.choice.turns import Choice, Turn
from provision.rehearsal.request import RehearsalRequest
from provision.terminal import clean, quantity
from provision.testing.trial import Passed


class Schedule:
    """The turns of a rehearsal.

    Attributes:
        done, waiting: the turns that have passed, and the others. The first of these may run.
    """

    def __init__(self, request: RehearsalRequest, choice: Choice, *, has_revision: bool) -> None:
        if request.options.on:  # A kept cluster has all machines at once.
            choice = replace(choice, size=len(choice.hosts))
        self._request, self.choice, self._has_revision = request, choice, has_revision
        self.done: list[Turn] = []
        self.waiting = choice.turns()

    @property
    def headline(self) -> str:
        return self.choice.headline([*self.done, *self.waiting], has_revision=self._has_revision)

    @property
    def unfinished(self) -> list[str]:
        """Return the hosts of the turns after the running one."""
        return self.hosts_of(self.waiting[1:])

    def hosts_of(self, turns: Sequence[Turn]) -> list[str]:
        """Return the hosts for which some turns stand."""
        names = (name for turn in turns for name in turn.chosen)
        return self.choice.hosts_of(host for name in names for host in self.choice.stands_for[name])

    def run(self, rehearse: Callable[[RehearsalRequest], Passed]) -> Passed:
        """Run all turns until one fails. Raises its ProvisionError."""
        results: list[Passed] = []
        while self.waiting:
            turn, reports = self.waiting[0], self._request.options.reports
            request = replace(self._request, choice=self.choice, turn=turn)
            if self.done or self.waiting[1:]:
                number, count = len(self.done) + 1, len(self.done) + len(self.waiting)
                echo()
                heading(clean(f"Turn {number} of {count}: {grouping.names(turn.servers)}"))
                request = request.changing(
                    reports=reports / f"turn-{number}" if self.done else reports
                )
            try:
                results.append(rehearse(request))
            except NeedsMoreHosts as more:
                self._extend(more.turn)
            except DoesNotFit:
                if len(turn.chosen) == 1 or self._request.options.on:
                    raise
                self._divide()
            else:
                self.done.append(self.waiting.pop(0))
        if len(results) == 1:
            return results[0]
        machines = quantity(len({name for turn in self.done for name in turn.servers}), "machine")
        summary = f"all {len(results)} turns passed, on {machines}"
        echo(summary, "green", "bold")
        return Passed(summary, results[0].reports)

    def _extend(self, larger: Turn) -> None:
        by_reason: dict[str, list[str]] = {}
        for name in (name for name in larger.needed if name not in self.waiting[0].needed):
            by_reason.setdefault(larger.needed[name], []).append(name)
        added = "; ".join(f"{grouping.names(names)} ({why})" for why, names in by_reason.items())
        inform(clean(Notice.note(f"starting again with a machine for {added}")))
        self.waiting[0] = larger

    def _divide(self) -> None:
        size = len(self.waiting[0].servers) // 2
        inform(Notice.note(f"these machines do not fit, so a turn gets {size} at most"))
        chosen = self.waiting[0].chosen
        smaller = replace(self.choice, size=size)
        halves = (chosen[: len(chosen) // 2], chosen[len(chosen) // 2 :])
        later = [name for turn in self.waiting[1:] for name in turn.chosen]
        self.choice = smaller
        self.waiting = [turn for part in (*halves, later) for turn in smaller.turns(part)]
