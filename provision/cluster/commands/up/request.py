"""What `up` or `plan` is asked for."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from provision.cluster.model.declaration import Declaration
from provision.cluster.model.request import ClusterRequest
from provision.cluster.project.project_file import ProjectFile
from provision.cluster.swarm.drain import DRAIN_TIMEOUT


@dataclass(frozen=True, slots=True)
class UpRequest:
    """The function ``up`` in ``provision.cluster.up`` explains the fields."""

    options: ClusterRequest
    driver: str | None = None
    driver_options: Mapping[str, str] = field(default_factory=dict)
    install: bool = True
    project: ProjectFile | None = None
    variables: Mapping[str, Any] | None = field(default=None, repr=False)
    wait: float = DRAIN_TIMEOUT
    names_absent: bool = True
    """Whether the notes name the hosts without a machine, which a rehearsal explains better."""

    def for_declaration(self, declaration: Declaration) -> UpRequest:
        """Return the request without an installation if the cluster has only plain machines."""
        return self if declaration.nodes else replace(self, install=False)
