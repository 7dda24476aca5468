"""What the planner of `up` has decided."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from provision.cluster.cluster import Cluster
from provision.cluster.commands.up.changes import UpPlan
from provision.cluster.commands.up.driver_choice import DriverChoice
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.cluster.survey.model import Survey
from provision.cluster.survey.versions import Record
from provision.errors import ProvisionError
from provision.machines.driver import MachineSpec


@dataclass(frozen=True, slots=True)
class UpProposal:
    """A plan, and what its steps need to carry it out.

    Parameters:
        plan: the differences, as `provision plan` shows them.
        cluster: the cluster with its new declaration. It is not saved yet.
        present: the cluster as it is saved; None if it is new.
        specs: the machines. A new server's has the host key with which it was surveyed.
        failures: the errors of new servers that cannot be surveyed. `up` cannot adopt them.
        departures: the steps that promote, demote and remove nodes of the saved cluster.
        versions: the record of what the nodes run, if software is to be installed.
        checked_plan: ``plan`` with what a dry run of the playbooks has found, if there was one.
        is_shown: whether the user has got the plan for approval.
    """

    plan: UpPlan
    survey: Survey
    cluster: Cluster
    present: Cluster | None
    choice: DriverChoice
    specs: Sequence[MachineSpec]
    failures: Mapping[str, ProvisionError]
    departures: Sequence[Step[Operation]] = ()
    versions: Record | None = None
    checked_plan: UpPlan | None = None
    is_shown: bool = False

    @property
    def full_plan(self) -> UpPlan:
        """Return all changes that are known."""
        return self.checked_plan or self.plan
