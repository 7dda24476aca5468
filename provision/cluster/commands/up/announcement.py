"""The first step of `up`, which tells the user what the others will do."""

from dataclasses import dataclass, field

from provision import grouping
from provision.cluster.cluster import Cluster
from provision.cluster.commands.up.changes import UpPlan
from provision.cluster.commands.up.driver_choice import remove_failed_attempt
from provision.cluster.commands.up.inventory_resets import RESET
from provision.cluster.commands.up.proposal import UpProposal
from provision.cluster.commands.up.steps import SetupStep
from provision.cluster.model.changes import Change, Verb
from provision.cluster.steps.caller import current, progress
from provision.cluster.steps.operation import Operation
from provision.cluster.survey import versions
from provision.machines.releases import DEFAULT_RELEASE, system_name
from provision.notices import Notice, Severity
from provision.terminal import quantity

_SHOWN_SERVERS = 5


@dataclass(frozen=True, slots=True)
class Announce(SetupStep):
    """Announce the plan, remove a failed attempt, and store the record of the nodes' versions."""

    proposal: UpProposal = field(repr=False)

    def describe(self) -> str:
        nodes = quantity(len(self.proposal.specs), "node")
        return f"prepare cluster {self.proposal.cluster.name} for {nodes}"

    def run(self, operation: Operation, /) -> None:
        cluster = operation.cluster
        plan, choice = self.proposal.plan, self.proposal.choice
        current().output.command.heading(self._heading(cluster))
        if choice.reason:
            operation.progress(f"driver {choice.driver}: {choice.reason}")
        if not self.proposal.is_shown:
            _announce(plan)
        _announce_addresses(plan)
        if choice.abandoned:
            remove_failed_attempt(choice.abandoned)
            cluster.subnet = cluster.declaration.subnet
        if self.proposal.versions:
            versions.write(cluster.store, self.proposal.versions)

    def _heading(self, cluster: Cluster) -> str:
        count, declaration = len(self.proposal.specs), cluster.declaration
        if declaration.is_rehearsal:
            images = [machine.image or DEFAULT_RELEASE for machine in declaration.machines]
            systems = dict.fromkeys(map(system_name, images))
            contents = f"{quantity(count, 'machine')} · {' and '.join(systems)}"
        else:
            contents = quantity(count, "node")
        return f"{cluster.name} · {contents} · {cluster.driver.name}"


def _announce(plan: UpPlan) -> None:
    """Show what a plan that nobody has seen does to the things that users have brought."""

    def kind(change: Change) -> tuple[str, str]:
        pattern = grouping.pattern(change.details, change.node)
        if current().output.command.verbosity:  # Each node gets a line of its own.
            pattern = change.node + pattern
        return change.verb, pattern

    for change, others in grouping.grouped(plan.changes, lambda change: change.node, kind):
        if notice := _notice_of(change):
            message = grouping.with_others(notice.message, others)
            progress("", Notice(notice.severity, message))
    for name, key in plan.new_servers.unknown_keys.items():
        progress(name, Notice.note(f"trusting the unknown host key {key}"))
    for effect in plan.effects:
        severity = Severity.WARNING if effect.verb == Verb.STOP else Severity.NOTE
        progress("", Notice(severity, str(effect)))


def _notice_of(change: Change) -> Notice | None:
    """Return what the user has to know about a change, or None if the phases show it."""
    if change.verb == "undeclared":
        return Notice.warning(f"{change.node} {change.details}")
    if change.verb == RESET:
        return Notice.note(f"{change.node}: {change.details}")
    if change.verb == "adopt":
        return Notice.note(f"adopting {change.node}: {change.details}")
    return None


def _announce_addresses(plan: UpPlan) -> None:
    """Show the addresses that the plan selects, and what they expose."""
    servers = [server for server in plan.addresses if server.reason]
    shown = servers if current().output.command.verbosity else servers[:_SHOWN_SERVERS]
    for server in shown:
        progress("", Notice.note(str(server)))
    if hidden := len(servers) - len(shown):
        rest = quantity(hidden, "more server")
        progress("", Notice.note(f"`provision plan` lists the addresses of {rest}"))
    for note in plan.notes:
        progress("", Notice.note(note))
    for warning in plan.warnings:
        progress("", Notice.warning(warning))
