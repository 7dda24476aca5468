"""Create or resize a cluster from a program. ``commands/up/`` has the code."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from provision.cluster.commands.up import command
from provision.cluster.commands.up.changes import UpPlan
from provision.cluster.commands.up.request import UpRequest
from provision.cluster.commands.up.result import Up
from provision.cluster.commands.up.review import refuse_plan
from provision.cluster.model.request import ClusterRequest
from provision.cluster.model.shape import Shape
from provision.cluster.project.project_file import ProjectFile
from provision.cluster.steps.caller import changed
from provision.cluster.steps.consent import Consent
from provision.cluster.swarm.drain import DRAIN_TIMEOUT
from provision.report.command_output import CommandOutput

__all__ = ["Shape", "Up", "up"]


def up(
    workspace: Path,
    name: str,
    options: ClusterRequest | Mapping[str, Any],
    *,
    driver: str | None,
    driver_options: Mapping[str, str] | None = None,
    output: CommandOutput | None = None,
    install: bool = True,
    project: ProjectFile | None = None,
    variables: Mapping[str, Any] | None = None,
    approve: Callable[[UpPlan], None] | None = None,
    wait: float = DRAIN_TIMEOUT,
    consent: Consent | None = None,
) -> Up:
    """Create missing machines, and install Docker and Consul on all nodes.

    The state is saved after each machine. Run the command again to continue after an interruption,
    or with a different number of nodes to resize the cluster.

    Parameters:
        options: a ``ClusterRequest``, or its fields as a mapping, such as nodes, managers, cpus
            and memory (MiB). None keeps the current value.
        driver: the name of a driver, or ``auto``; None for the cluster's current driver.
        driver_options: new options of the driver. The cluster keeps its other options.
        output: shows the phases.
        install: whether to install Docker and Consul.
        project: a ``provision.yaml``. Its variables are stored if the command succeeds.
        variables: extra variables of the playbooks, for this command only.
        approve: called once with a plan that adopts existing servers, or removes or demotes nodes,
            before anything changes. It raises an error to refuse the plan.
        wait: seconds to wait until the tasks of a removed node run on other nodes.
        consent: is asked about the effects of such a plan, and about any loss of a volume in use.
            Without it, ``approve`` must accept the plan, and no such volume may be lost.

    Raises:
        UsageError: the request is impossible, or the plan is refused; nothing was changed.
        MachineError: a machine could not be created, or a playbook failed on it.
    """
    if not isinstance(options, ClusterRequest):
        options = ClusterRequest(**{k: value for k, value in options.items() if value is not None})
    request = UpRequest(options, driver, driver_options or {}, install, project, variables, wait)
    answers = consent or Consent(yes=approve is not None, show_plan=refuse_plan)
    if approve:
        answers = replace(answers, show_plan=lambda _, plan: approve(plan))
    with changed(consent=answers, output=output or CommandOutput(), open_output=None):
        return command.up(workspace, name, request, reviews_adoption=consent is None)
