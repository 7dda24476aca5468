"""`provision up` and `provision plan`: combine their options with the project."""

from dataclasses import asdict, fields
from pathlib import Path

from provision.cluster.commands.up.request import UpRequest
from provision.cluster.model.request import ClusterRequest
from provision.cluster.project.project_file import ProjectFile
from provision.cluster.servers import read_servers
from provision.cluster.servers.arguments import refuse_lost_inventories
from provision.cluster.steps.caller import consenting, current, showing
from provision.commands.cluster_inventory import rehearsed_inventory
from provision.commands.machine_source import applicable_project
from provision.commands.up_options import UpOptions
from provision.commands.variables import cluster_extra_vars
from provision.commands.vaults import use_for_rehearsal
from provision.invocation.invocation import Invocation
from provision.machines.store import ClusterStore
from provision.printing import echo
lazy from provision.cluster.commands.up import command
lazy from provision.cluster.commands.up.result import Up


def up(options: UpOptions, invocation: Invocation) -> Up:
    """Create or update the selected cluster. ``provision.cluster.up`` lists the errors."""
    consent = current().consent
    yes, delete_volumes = (
        options.yes or consent.yes,
        options.delete_volumes or consent.delete_volumes,
    )
    with (
        consenting(yes=yes, delete_volumes=delete_volumes, show=echo),
        showing(invocation.open_output),
    ):
        request = up_request(options, invocation)
        return command.up(invocation.workspace, invocation.cluster, request)


def up_request(options: UpOptions, invocation: Invocation) -> UpRequest:
    """Return the complete request, and choose the passwords and the vault for it."""
    project = applicable_project(invocation, options)
    is_named_by_file = project.exists and bool(invocation.file.sources)
    invocation.passwords.is_adopting = bool(options.servers) or is_named_by_file
    is_rehearsal = options.rehearse or rehearsed_inventory(invocation, ())
    if project.machines and is_rehearsal and not options.create:
        use_for_rehearsal(invocation, project.machines)
    variables = cluster_extra_vars(options.extra_vars)
    return UpRequest(
        cluster_request(options, project, invocation, invocation.store),
        options.driver or project.driver,
        {**project.driver_options, **_pairs(options.driver_options)},
        install=not options.no_install,
        project=project,
        variables=variables,
        wait=options.timeout,
        names_absent=not options.is_chosen,
    )


def cluster_request(
    options: UpOptions,
    project: ProjectFile,
    invocation: Invocation,
    store: ClusterStore | None = None,
) -> ClusterRequest:
    """Return the cluster that the options describe. Missing values come from provision.yaml."""
    names = {entry.name for entry in fields(ClusterRequest)}
    given = {name: value for name, value in asdict(options).items() if name in names}
    values = {**project.shape, **{name: v for name, v in given.items() if v is not None}}
    values["node_releases"] = _pairs(options.node_releases)
    if options.create or options.rehearse:
        values["is_rehearsal"] = bool(options.rehearse)
    if options.rehearse:
        values.setdefault("playbook_folder", str(Path.cwd()))
    if project.machines:
        return ClusterRequest(**values, machines=project.machines)
    servers = options.servers or declared_servers(project, store, invocation)
    return ClusterRequest(**values, named=read_servers(servers, store) if servers else ())


def declared_servers(
    project: ProjectFile, store: ClusterStore | None, invocation: Invocation
) -> tuple[str, ...]:
    """Return the servers and inventories of provision.yaml. Raises an error for a missing one."""
    if all(Path(text).exists() for text in project.servers):
        return project.servers
    state = store.read() if store else None
    nodes = state.declaration.get("nodes", ()) if state else ()
    stored = [node["inventory"] for node in nodes if node.get("inventory")]
    refuse_lost_inventories(project.servers, [*stored, *invocation.ansible.get("inventory", ())])
    return project.servers


def _pairs(texts: tuple[str, ...]) -> dict[str, str]:
    return dict(text.split("=", 1) for text in texts)
