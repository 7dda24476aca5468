"""Decide which workspace and provision.yaml apply if another project has the cluster's name."""

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from provision.cluster.executor.other_project import OtherProject as OtherProject
from provision.cluster.executor.other_project import (
    is_gone,
    is_meant,
    warn_of,
)
from provision.cluster.project import project_folders
from provision.cluster.project.project_file import FILE, ProjectFile, stored_variables
from provision.cluster.project.project_roles import copies_in
from provision.cluster.project.workspace import own_workspace, workspace
from provision.machines.places import WORKSPACE
from provision.machines.store import ClusterStore
lazy from provision.cluster.cluster import Cluster
lazy from provision.cluster.steps.caller import Selection, current

_SWITCHES = ("insecure_consul", "has_consul", "autolock", "drain_managers")
"""The remembered settings that can change without removing a node."""


def declared_workspace(options: Selection, name: str) -> Path:
    """Return the workspace of the cluster that ``provision.yaml`` names."""
    root = workspace(name)
    other = OtherProject.of(ClusterStore(root, name))
    if other is None or not other.is_apart:
        return root
    options.warn(f"{other}; this folder has its own {WORKSPACE}, so commands do not use it here")
    return workspace()


def applicable_file(options: Selection, switches: Mapping[str, Any]) -> ProjectFile:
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
    elif is_nameless and other and options.is_selected and not is_gone(other):
        options.warn(f"./{FILE} is not applied, because it has no name and {other}")
        file = ProjectFile()
    else:
        file = replace(file, folder=Path.cwd())
    if other is None:
        return file
    if other.is_apart and options.named is None:
        raise other.refusal("change it")
    if not is_meant(options, other) and (
        settings := _replaced_settings(other.store, file, switches)
    ):
        raise other.refusal(f"replace its settings ({', '.join(settings)})")
    warn_of(options, other)
    return file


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
    # All projects share the cluster of single machines.
    if store.state_file.exists() and not current().check:
        project_folders.record(store, add=True)


def _replaced_settings(
    store: ClusterStore, file: ProjectFile, given: Mapping[str, Any]
) -> list[str]:
    """Return the names of the cluster's remembered settings that this command would change."""
    cluster = Cluster.open(store.root, store.name)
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
