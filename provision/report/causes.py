"""Group the failures of a report, so that each cause is shown once."""

import re
from collections.abc import Hashable, Iterable, Sequence
from dataclasses import dataclass, field

from provision import grouping
from provision.report.record import CheckRecord, TaskRecord
from provision.runner.events import Status


@dataclass(slots=True)
class Cause:
    """Failed tasks or checks that have the same cause. Each dictionary is an ordered set.

    Parameters:
        status: ``failed`` or ``unreachable``.
        titles: the names of the tasks or checks.
        texts: the different messages.
        headline: the cause in a sentence, or "" if only the messages tell it.
    """

    status: str = "failed"
    headline: str = ""
    titles: dict[str, None] = field(default_factory=dict)
    hosts: dict[str, None] = field(default_factory=dict)
    texts: dict[str, None] = field(default_factory=dict)
    location: str = ""

    @property
    def text(self) -> str:
        """Return the messages. If many hosts failed alike, the first one stands for all."""
        texts = list(self.texts)
        return "\n".join(texts[:1] if len(self.hosts) > grouping.FEW else texts)

    def add(self, title: str, host: str, text: str) -> None:
        """Add a failure. ``host`` is "" if it concerns the whole cluster."""
        self.titles[title] = None
        if host:
            self.hosts[host] = None
        if text and text != self.headline:
            self.texts[text] = None


def of_tasks(tasks: Iterable[TaskRecord]) -> list[Cause]:
    """Return the causes of the failures that are neither ignored nor rescued."""
    causes: dict[Hashable, Cause] = {}
    for task in tasks:
        # The length comes first, so that node-10 follows node-9.
        for outcome in sorted(task.outcomes, key=lambda item: (len(item.host), item.host)):
            if not outcome.failed:
                continue
            text = "\n".join(filter(None, [outcome.message, outcome.details]))
            # A lost connection has nothing to do with the task that noticed it.
            scope = None if outcome.status is Status.UNREACHABLE else (task.path, task.location)
            key = scope, grouping.pattern(_without_times(text), outcome.host)
            cause = causes.setdefault(key, Cause(outcome.status.value, location=task.location))
            cause.add(task.path or task.module, outcome.host, text)
    return list(causes.values())


def of_checks(checks: Sequence[CheckRecord]) -> list[Cause]:
    """Return the causes of failed checks, beginning with the nodes that cannot be reached."""
    failed = [check for check in checks if check.outcome == "failed"]
    lost_nodes: dict[str, Cause] = {}
    for loss in (finding for check in failed for finding in check.findings if finding.unreachable):
        lost_nodes.setdefault(loss.node, Cause("unreachable", str(loss)))
    others: dict[str, Cause] = {}
    for check in failed:
        title, remaining = f"{check.area}: {check.name}", []
        findings = {str(finding): finding for finding in check.findings}
        for line in check.message.split("\n"):
            if (finding := findings.get(line)) and (cause := lost_nodes.get(finding.node)):
                # Advice such as `bootstrap` cannot help while the node is unreachable.
                cause.add(title, "", "" if line == cause.headline else finding.statement)
            else:
                remaining.append(line)
        if remaining:
            text = "\n".join(remaining)
            key = grouping.pattern(text, check.node) or title
            others.setdefault(key, Cause()).add(title, check.node, text)
    return [*lost_nodes.values(), *others.values()]


def _without_times(text: str) -> str:
    return re.sub(r"\d+:\d\d:\d\d(?:\.\d+)?", "", text)
