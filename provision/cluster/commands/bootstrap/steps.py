"""The steps of `bootstrap`. Each one leaves alone what already works."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import ClassVar

from provision.cluster import journal
from provision.cluster.commands.bootstrap import forming
from provision.cluster.commands.bootstrap.forming import BootstrapContext
from provision.cluster.commands.repair import refuse, start_failed
from provision.cluster.credentials import consul_tls
from provision.cluster.images.push import copy_to_new_nodes
from provision.cluster.images.registry import trust_everywhere
from provision.cluster.model.declaration import Declaration
from provision.cluster.nodes import port_restriction
from provision.cluster.nodes.data import replacement
from provision.cluster.placement import rejoin
from provision.cluster.steps import ownership
from provision.cluster.steps.step import Action, Step
from provision.cluster.swarm import overlay_repair, recovery_steps, restart
from provision.runner.events import RunFinished


@dataclass(frozen=True, slots=True, kw_only=True)
class BootstrapStep(Action[BootstrapContext]):
    """A repair. A dry run shows its effects, and runs it only if it has a check mode.

    Parameters:
        locks: whether it conflicts with deployments even without effects.
    """

    locks: bool = False

    repairs = True
    has_check_mode: ClassVar[bool] = False

    def on(self, context: BootstrapContext) -> Step:
        step = self.bound(context, terminal_only=True)
        dry_run = step.run if self.has_check_mode else lambda: None
        return dataclasses.replace(step, disturbs=self.locks, dry_run=dry_run)


@dataclass(frozen=True, slots=True)
class Declare(BootstrapStep):
    """Declare new values, and restore the old ones in the end if no node has applied them."""

    declaration: Declaration
    is_first: bool

    has_check_mode = True

    def describe(self) -> str:
        return "write the inventory"

    def run(self, context: BootstrapContext, /) -> None:
        cluster, previous = context.cluster, context.cluster.declaration

        def declare(declaration: Declaration) -> None:
            cluster.declaration = declaration
            cluster.save()
            consul_tls.ensure(cluster)

        @context.cleanup.callback
        def roll_back() -> None:
            is_kept = not context.check and _may_be_applied(context.runs)
            if cluster.declaration != previous and not is_kept:
                declare(previous)

        declare(self.declaration)
        if self.is_first and not context.check:
            journal.FIRST_BOOTSTRAP.write(cluster.store)


@dataclass(frozen=True, slots=True)
class RepairPrograms(BootstrapStep):
    """Stop at the failures that the playbooks cannot repair either."""

    parts: Sequence[str]

    def describe(self) -> str:
        return "start the programs that have failed"

    def run(self, context: BootstrapContext, /) -> None:
        troubles = start_failed(context.operation, "docker") if "swarm" in self.parts else []
        troubles = [t for t in troubles if t.has_lost_state or not t.answers]
        others = start_failed(context.operation, "consul") if "consul" in self.parts else []
        # The playbook starts stopped servers, whose quorum then lets the next run repair this one.
        troubles += others if all(trouble.has_lost_state for trouble in others) else []
        refuse(context.operation, troubles)


@dataclass(frozen=True, slots=True)
class CheckNetwork(BootstrapStep):
    parts: Sequence[str]

    has_check_mode = True

    def describe(self) -> str:
        return "update the port rules, try the ports between the nodes, and measure the MTU"

    def run(self, context: BootstrapContext, /) -> None:
        if not context.check:
            port_restriction.apply(
                context.cluster, context.operation.sessions, context.output.progress
            )
        is_first = context.is_new or journal.FIRST_BOOTSTRAP.exists(context.cluster.store)
        with context.output.phase("Network") as output:
            is_forming = is_first and "consul" in self.parts
            context.mtu = forming.try_ports(context, output, self.parts, is_forming=is_forming)


@dataclass(frozen=True, slots=True)
class PrepareNodes(BootstrapStep):
    parts: Sequence[str]
    finishes_restarts: bool

    def describe(self) -> str:
        return "give the nodes what they need before they join"

    def run(self, context: BootstrapContext, /) -> None:
        operation = context.operation
        ownership.record_forming(operation.cluster, operation.sessions, self.parts)
        replacement.put_back(operation)
        if self.finishes_restarts:  # The playbook would activate the nodes that they have paused.
            restart.resume(operation)
        if "swarm" in self.parts:
            rejoin.remember_labels(operation)
            trust_everywhere(operation)


@dataclass(frozen=True, slots=True)
class Form(BootstrapStep):
    """Run the playbooks of some parts at the same time, and wait until their checks pass."""

    parts: Sequence[str]

    has_check_mode = True

    plays = True

    def describe(self) -> str:
        return f"form {' and '.join(self.parts)}"

    def run(self, context: BootstrapContext, /) -> None:
        phases = {
            p: context.output.phase(p.title(), list_changes=context.check) for p in self.parts
        }

        def form(part: str) -> None:
            with phases[part] as output:
                (forming.form_consul if part == "consul" else forming.form_swarm)(context, output)

        if "consul" not in self.parts:
            context.consul_started.set()
        with ThreadPoolExecutor() as pool:
            others = pool.map(form, self.parts[1:])
            try:
                form(self.parts[0])
                list(others)
            except KeyboardInterrupt:
                context.operation.sessions.close()  # ends the other part
                raise


@dataclass(frozen=True, slots=True)
class CopyImages(BootstrapStep):
    def describe(self) -> str:
        return "copy pushed images to new nodes, so that services can run there"

    def run(self, context: BootstrapContext, /) -> None:
        with context.output.phase("Images") as output:
            images = copy_to_new_nodes(context.cluster, output.progress)
            output.result = f"{', '.join(images)} copied to new nodes" if images else ""


@dataclass(frozen=True, slots=True)
class JoinConsul(BootstrapStep):
    has_check_mode = True

    def describe(self) -> str:
        return "start Consul on new nodes"

    def run(self, context: BootstrapContext, /) -> None:
        with context.output.phase("Consul", list_changes=context.check) as output:
            forming.join_consul(context, output)


@dataclass(frozen=True, slots=True)
class ResumeServices(BootstrapStep):
    def describe(self) -> str:
        return "repair overlay networks, and let services run where their data is"

    def run(self, context: BootstrapContext, /) -> None:
        overlay_repair.repair_networks(context.operation)
        rejoin.restore_labels(context.operation)
        overlay_repair.start_stopped_services(context.operation)
        recovery_steps.forget(context.operation)
        replacement.conclude(context.operation)


@dataclass(frozen=True, slots=True)
class SaveSettings(BootstrapStep):
    def describe(self) -> str:
        return "save the settings"

    def run(self, context: BootstrapContext, /) -> None:
        context.cluster.project.store_variables(context.cluster.store)


def _may_be_applied(runs: Sequence[RunFinished]) -> bool:
    """Return whether nodes may have the declared values.

    No node has them if a playbook failed before it changed anything.
    """
    failed = any(run.exit_code for run in runs)
    changed = any(tally.changed for run in runs for tally in run.recap.values())
    return bool(runs) and (changed or not failed)
