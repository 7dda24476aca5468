"""Keep commands from harming a cluster that another project has created under the same name."""

import os
import shlex
from dataclasses import dataclass
from pathlib import Path

from provision.cluster.project import project_folders
from provision.cluster.project.project_file import FILE, ProjectFile
from provision.cluster.project.workspace import VARIABLE, own_workspace
from provision.errors import UsageError
from provision.machines.places import WORKSPACE
from provision.machines.store import ClusterStore
lazy from provision.cluster.steps.caller import Selection


@dataclass(frozen=True, slots=True)
class OtherProject:
    """The project of a cluster, if the current folder is not part of it.

    Parameters:
        folder: the project's folder, or None if it is unknown.
        is_apart: the current folder has its own ``.provision``, and the cluster is not in it.
    """

    store: ClusterStore
    folder: Path | None
    is_apart: bool

    @classmethod
    def of(cls, store: ClusterStore) -> OtherProject | None:
        """Return None if the cluster is this project's, does not exist, or has no known project."""
        if not store.state_file.exists() or project_folders.belongs_here(store):
            return None
        own = own_workspace()
        if own == store.root and not project_folders.has_project(store):
            return None
        folders = sorted(project_folders.projects_of(store), key=lambda f: not os.path.isdir(f))  # noqa: PTH112
        is_apart = own not in (None, store.root)
        return cls(store, next(iter(folders), None), is_apart) if folders or is_apart else None

    def __str__(self) -> str:
        if self.folder is None:
            return f"cluster '{self.store.name}' in {self.store.root} is not this project's"
        return f"cluster '{self.store.name}' belongs to the project in {self.folder}"

    def refusal(self, what: str) -> UsageError:
        """Return the error for a command that would do ``what``, such as "remove it"."""
        if self.is_apart:
            reason = f", and this folder has its own {WORKSPACE}"
            way = f"set {VARIABLE}={shlex.quote(str(self.store.root))}"
        else:
            reason, way = "", f"add --cluster {self.store.name}"
        return UsageError(
            f"nothing was changed, because {self}{reason}; this command would {what}",
            hint=f"give this project its own cluster with another `name` in {FILE} or with "
            f"--cluster; if you mean the other project's cluster, {way}",
        )


class Named:
    """The selection of a program that names its cluster."""

    def __init__(self, store: ClusterStore) -> None:
        self.named: str | None = store.name
        self.cluster = self.default = store.name
        self.is_selected, self.workspace, self.file = True, store.root, ProjectFile()

    def warn(self, text: str) -> None:
        """Print nothing, because the program owns its output."""


def guard(options: Selection, store: ClusterStore) -> None:
    """Raise UsageError if a cluster belongs to another project, and the user has not named it."""
    other = OtherProject.of(store)
    if other is None or store.imported.exists():
        return
    # The selected cluster's machines have the same names in each project. Any other machine was
    # named on purpose.
    is_named = store.name != options.cluster and not other.is_apart
    if not (is_named or is_meant(options, other)):
        raise other.refusal("remove machines or data from it")
    warn_of(options, other)


def is_meant(options: Selection, other: OtherProject) -> bool:
    """Return whether the user has chosen the other project's cluster, and not just its name."""
    if other.is_apart:
        return False
    if options.named is not None or os.environ.get(VARIABLE) or is_gone(other):
        return True
    file = options.file
    if not file.exists:
        return options.is_selected
    assert other.folder is not None
    return file.name is not None and project_folders.is_clone(other.folder, Path.cwd())


def is_gone(other: OtherProject) -> bool:
    return other.folder is not None and not os.path.isdir(other.folder)  # noqa: PTH112


def warn_of(options: Selection, other: OtherProject) -> None:
    options.warn(f"{other}, which no longer exists" if is_gone(other) else str(other))
