"""Keep commands from harming a cluster that another project has created under the same name."""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

import click

from provision.cluster.project import project_folders
from provision.cluster.project.project_file import FILE, ProjectFile, stored_variables
from provision.cluster.project.project_roles import copies_in
from provision.cluster.project.workspace import VARIABLE, own_workspace, workspace
from provision.errors import UsageError
from provision.machines.places import WORKSPACE
from provision.machines.store import ClusterStore

if TYPE_CHECKING:
    from provision.cluster.connections.machine_lookup import ClusterMachine

_SWITCHES = ("insecure_consul", "has_consul", "autolock", "drain_managers")
"""The remembered settings that can change without removing a node."""


class Selection(Protocol):
    """How a command line selects its cluster. ``context.Settings`` explains the members."""

    named: str | None

    @property
    def cluster(self) -> str: ...

    @property
    def default(self) -> str: ...

    @property
    def is_selected(self) -> bool: ...

    @property
    def workspace(self) -> Path: ...

    @property
    def file(self) -> ProjectFile: ...

    def warn(self, text: str) -> None: ...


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


def declared_workspace(options: Selection, name: str) -> Path:
    """Return the workspace of the cluster that ``provision.yaml`` names."""
    root = workspace(name)
    other = OtherProject.of(ClusterStore(root, name))
    if other is None or not other.is_apart:
        return root
    options.warn(f"{other}; this folder has its own {WORKSPACE}, so commands do not use it here")
    return workspace()


def applicable_file(options: Selection) -> ProjectFile:
    """Return what `up`, `plan` and `bootstrap` apply of the current folder.

    Raises:
        UsageError: they would replace the settings of another project's cluster.
    """
    name, file = options.cluster, options.file
    other = OtherProject.of(ClusterStore(options.workspace, name))
    is_nameless = file.exists and file.name is None
    if name != options.default:
        if is_nameless:
            options.warn(
                f"./{FILE} is not applied to cluster '{name}', because the file has no name and so "
                f"declares '{options.default}'; add `name: {name}` to apply it"
            )
        file = ProjectFile(folder=Path.cwd())
    elif is_nameless and other and options.is_selected and not _is_gone(other):
        options.warn(f"./{FILE} is not applied, because it has no name and {other}")
        file = ProjectFile()
    else:
        file = replace(file, folder=Path.cwd())
    if other is None:
        return file
    if other.is_apart and options.named is None:
        raise other.refusal("change it")
    if not _is_meant(options, other) and (settings := _replaced_settings(other.store, file)):
        raise other.refusal(f"replace its settings ({', '.join(settings)})")
    _warn(options, other)
    return file


def refuse_loss(options: Selection, machines: Iterable[ClusterMachine] | None = None) -> None:
    """Refuse to remove nodes or data of another project's cluster that the user has not named.

    Parameters:
        machines: check their clusters instead of the selected one.

    Raises:
        UsageError: the cluster belongs to another project.
    """
    selected = ClusterStore(options.workspace, options.cluster)
    for store in [selected] if machines is None else [m.cluster.store for m in machines]:
        other = OtherProject.of(store)
        if other is None or store.imported.exists():
            continue
        # The selected cluster's machines have the same names in each project. Any other machine
        # was named on purpose.
        is_named = store.name != selected.name and not other.is_apart
        if not (is_named or _is_meant(options, other)):
            raise other.refusal("remove machines or data from it")
        _warn(options, other)


def admit_machine(options: Selection, cluster: str) -> None:
    """Prepare `machine create` for a cluster.

    Raises:
        UsageError: `provision use` has selected another workspace than this project's own.
    """
    store = ClusterStore(options.workspace, cluster)
    if options.named is not None:
        return
    if own_workspace() not in (None, store.root):
        raise OtherProject(store, None, is_apart=True).refusal("add a machine to it")
    if store.state_file.exists():  # All projects share the cluster of single machines.
        project_folders.record(store, add=True)


def _is_meant(options: Selection, other: OtherProject) -> bool:
    """Return whether the user has chosen the other project's cluster, and not just its name."""
    if other.is_apart:
        return False
    if options.named is not None or os.environ.get(VARIABLE) or _is_gone(other):
        return True
    file = options.file
    if not file.exists:
        return options.is_selected
    assert other.folder is not None
    return file.name is not None and project_folders.is_clone(other.folder, Path.cwd())


def _is_gone(other: OtherProject) -> bool:
    return other.folder is not None and not os.path.isdir(other.folder)  # noqa: PTH112


def _warn(options: Selection, other: OtherProject) -> None:
    options.warn(f"{other}, which no longer exists" if _is_gone(other) else str(other))


def _replaced_settings(store: ClusterStore, file: ProjectFile) -> list[str]:
    """Return the names of the cluster's remembered settings that this command would change."""
    from provision.cluster.cluster import Cluster

    cluster = Cluster.open(store.root, store.name)
    given = click.get_current_context().params
    switches = {**file.shape, **{key: value for key, value in given.items() if value is not None}}
    names = [
        key
        for key in _SWITCHES
        if key in switches and bool(switches[key]) != bool(getattr(cluster.declaration, key))
    ]
    names += [
        k for k, value in file.driver_options.items() if cluster.driver_options.get(k) != value
    ]
    if file.exists:
        stored = stored_variables(store)
        names += [k for k in {**stored, **file.variables} if stored.get(k) != file.variables.get(k)]
    return names + [f"role {role}" for role in copies_in([file.folder] if file.folder else [])]
