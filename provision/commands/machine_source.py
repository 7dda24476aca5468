"""Decide whether `up` and `plan` create the machines of an inventory, and of which one."""

import os
from dataclasses import asdict, replace
from pathlib import Path

from provision.cluster.cluster import stored_declaration
from provision.cluster.model.declaration import Declaration, no_servers_error
from provision.cluster.project.project_file import FILE, ProjectFile
from provision.commands.up_options import UpOptions
from provision.errors import UsageError, did_you_mean
from provision.invocation.invocation import Invocation
from provision.machines.store import ClusterStore
lazy from provision.cluster.commands.throwaway import like


def applicable_project(common: Invocation, options: UpOptions) -> ProjectFile:
    """Return what the command applies of provision.yaml, with that inventory as ``machines``.

    Raises:
        UsageError: the cluster would get both servers and machines. No server was contacted.
    """
    if options.create and options.rehearse:
        raise UsageError(
            "--create and --rehearse create different machines",
            hint="use --rehearse to imitate the servers of the inventory, and omit --create",
        )
    servers, creates = options.servers, options.create or options.rehearse
    option = "--rehearse" if options.rehearse else "--create"
    present = declaration_of(common.store)
    stored = present.inventory_machines if present else []
    remembered = stored[0].inventory if stored else ""
    was_rehearsal = bool(present and present.is_rehearsal)
    if options.rehearse or (was_rehearsal and not creates):
        _refuse_numbers(options)
    is_declared = common.cluster == common.default
    declared = common.project(asdict(options)) if is_declared else ProjectFile()
    if creates and declared.servers:
        raise UsageError(
            f"{FILE} declares cluster '{common.cluster}' on existing servers, so {option} cannot "
            "apply to it",
            hint="add `--cluster rehearsal` to create the machines as another cluster",
        )
    adopts_servers = not creates and bool(servers or declared.servers)
    has_machines = bool(stored or declared.machines)
    if adopts_servers and has_machines:
        raise no_servers_error(is_rehearsal=was_rehearsal)

    if creates and servers:
        path = only_inventory(servers)
    elif declared.machines:
        path = only_inventory([declared.machines])
    elif remembered and Path(remembered).exists():
        path = remembered
    elif creates:
        path = only_inventory(common.file.sources)
    else:
        path = ""
    if options.limit and not path:
        raise UsageError(
            "--limit applies only to the machines of an inventory",
            hint="omit it, or add an inventory and --create",
        )

    if path and not is_declared and common.file.names_inventory(path):
        return replace(like(common.file, path, asdict(options)), folder=Path.cwd())
    # The servers of the command line replace those of provision.yaml.
    project = declared if is_declared else common.project(asdict(options))
    return replace(project, machines=path, servers=() if servers else project.servers)


def only_inventory(texts: tuple[str, ...] | list[str]) -> str:
    """Return the absolute path of the inventory to create machines from. Raises UsageError."""
    if len(texts) != 1:
        raise UsageError(
            f"machines are created from one inventory, but {len(texts) or 'none'} are named",
            hint="name one file, or a folder that has several, such as staging/",
        )
    path = Path(texts[0])
    if not texts[0] or not path.exists():
        raise UsageError(
            f"cannot create machines from '{texts[0]}', because there is no such inventory",
            hint=did_you_mean(texts[0], [str(other) for other in path.parent.glob("*")])
            or "name an inventory's file or folder",
        )
    return os.path.abspath(path)  # noqa: PTH100 - keeps links, as Ansible does


def _refuse_numbers(options: UpOptions) -> None:
    for name in ("nodes", "managers"):
        if getattr(options, name) is not None:
            raise UsageError(
                f"--{name} does not apply to a rehearsal, whose inventory decides the nodes",
                hint="omit it, and list hosts in swarm_managers and swarm_workers",
            )


def declaration_of(store: ClusterStore) -> Declaration | None:
    """Return the declaration of a cluster, or None if it does not exist."""
    state = store.read()
    return stored_declaration(store, state) if state else None
