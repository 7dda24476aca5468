"""Plan `provision node upgrade`: update the operating system on one node at a time."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace

from provision import grouping
from provision.agent.cluster.upgrades import CONSUL_PACKAGES, DOCKER_PACKAGES
from provision.cluster.model.changes import Verb
from provision.cluster.nodes.upgrade_steps import InstallUpdates, Reboot, RunOwnPlaybook
from provision.cluster.steps.common import AwaitHealthy
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.cluster.survey.restart import of_restart
from provision.cluster.swarm import rolling
from provision.cluster.swarm.restart_steps import Maintain
from provision.cluster.swarm.upgrade import PackageChange
from provision.errors import UsageError
from provision.terminal import clean
from provision.verify.checks.services import replicas


@dataclass(frozen=True, slots=True)
class System:
    """The operating system of a node.

    Parameters:
        updates: None if it has no apt.
        reboot: why it needs a reboot already, or "".
        left_out: the packages whose updates this command does not install.
    """

    updates: Sequence[PackageChange] | None = ()
    reboot: str = ""
    left_out: Sequence[str] = ()


def plan(
    snapshot: rolling.RollingSnapshot,
    systems: Mapping[str, System],
    failing: Collection[str] = (),
    playbook: RunOwnPlaybook | None = None,
) -> list[Step[Operation]]:
    """Return the steps. There are none if all nodes are up to date.

    Parameters:
        systems: those of the selected nodes.
        failing: the services that lack replicas already, as findings name them.
        playbook: runs on each node in place of apt.

    Raises:
        UsageError: a node has no apt.
        MachineError: the same as for ``rolling.plan``.
    """
    steps = []
    for name, system in systems.items():
        work: Step[Operation]
        if playbook:
            work = replace(playbook, node=name)
        elif system.updates is None:
            raise UsageError(
                f"cannot install updates on {name}, because it has no apt",
                hint="use --playbook FILE with a playbook that installs them",
            )
        elif system.updates or system.reboot or name in snapshot.interrupted:
            # Even without updates, this waits for an apt that is still running.
            work = InstallUpdates(name, system.updates)
        else:
            continue
        both = [work, Reboot(name, system.reboot)]
        steps.append(Maintain(name, both, retry="the same command", repeats=bool(playbook)))
    effects = of_restart(snapshot.survey, [step.node for step in steps])
    stopped = {f"service {effect.name}" for effect in effects if effect.verb == Verb.STOP}
    waits = [AwaitHealthy(), AwaitHealthy(checks=[replicas], ignored={*failing, *stopped})]
    return rolling.plan(snapshot, steps, waits)


def omissions(systems: Mapping[str, System]) -> list[str]:
    """Return a line for each group of updates that is left out, with the way to install it."""
    nodes_by_text: dict[str, list[str]] = {}
    for node, system in systems.items():
        packages_by_way: dict[str, list[str]] = {}
        for package in system.left_out:
            packages_by_way.setdefault(_way_to_update(package), []).append(package)
        for way, packages in packages_by_way.items():
            nodes_by_text.setdefault(clean(f"{', '.join(packages)}; {way}"), []).append(node)
    return [
        f"not updated on {grouping.names(nodes)}: {text}" for text, nodes in nodes_by_text.items()
    ]


def _way_to_update(package: str) -> str:
    if package in DOCKER_PACKAGES:
        return "run `provision swarm upgrade`"
    if package in CONSUL_PACKAGES:
        return "run `provision consul upgrade`"
    return "kept back by apt; `apt-get --simulate install PACKAGE` on the node shows why"
