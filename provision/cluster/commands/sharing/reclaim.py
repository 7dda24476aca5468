"""`provision cluster reclaim`: manage a cluster again whose state is lost, without an export.

The nodes and their roles are read from the machines. The secrets that no node has are replaced.
"""

import dataclasses
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from provision.access.swarm import Member, members, node_name
from provision.access.view import NoAnswer
from provision.cluster import journal
from provision.cluster.cluster import Cluster
from provision.cluster.commands.sharing import consul_secrets
from provision.cluster.commands.sharing.consul_secrets import Agent
from provision.cluster.connections import login_choice
from provision.cluster.connections.each_machine import raise_failures
from provision.cluster.credentials import consul_tls, docker_tls
from provision.cluster.credentials.grants import Grants
from provision.cluster.executor.execution import Execution, execute
from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.model.declaration import (
    FIRST_NAMED_INDEX,
    Declaration,
    DeclaredNode,
    NodeDefaults,
)
from provision.cluster.model.request import default_managers
from provision.cluster.nodes import server_access
from provision.cluster.nodes.creation import drivers_view
from provision.cluster.project.project_file import ProjectFile
from provision.cluster.project.project_links import linked
from provision.cluster.servers import NewServers, ShownServers, find_new_servers
from provision.cluster.steps import ownership
from provision.cluster.steps.caller import current, progress
from provision.cluster.steps.operation import ConsulOperation, Operation, SwarmOperation
from provision.cluster.steps.step import Reach, Step
from provision.cluster.survey import addresses, host_names, owner
from provision.cluster.survey.look import look
from provision.cluster.survey.model import Survey
from provision.cluster.swarm import autolock, expected_restarts
from provision.cluster.swarm.install import configure
from provision.errors import MachineError, Unreachable, UsageError
from provision.machines import discovery
from provision.machines.driver import SERVER_DRIVER
from provision.machines.releases import ALL_RELEASES, DEFAULT_RELEASE
from provision.machines.static import StaticDriver
from provision.machines.store import ClusterStore
from provision.notices import Notice
from provision.terminal import clean
from provision.transport.pool import SessionPool
from provision.verify.checks import consul_api

_CONSUL_ALIVE = 1


def reclaim(
    workspace: Path,
    name: str,
    servers: Sequence[DeclaredNode] = (),
    *,
    driver_options: Mapping[str, str] | None = None,
    project: ProjectFile | None = None,
    variables: Mapping[str, Any] | None = None,
) -> Cluster:
    """Make this workspace the home of a running cluster. Its data and services stay.

    The command can be interrupted and run again. Other commands refuse the cluster in between.

    Parameters:
        servers: the cluster's existing servers. Machines that provision created are found.
        driver_options, project, variables: as for ``up``.

    Raises:
        UsageError: no node was found, one is missing, or one belongs to another cluster.
        MachineError: a node does not answer, or a step failed.
    """
    project = project or ProjectFile()
    shown = ShownServers()

    def plan(execution: Execution) -> list[Step[Operation]]:
        execution.cleanup.enter_context(linked(execution.store))
        cluster, identity = _find(execution.store, servers, driver_options or {}, project)
        cluster.use_settings(project, variables)
        new, failures = find_new_servers(cluster, drivers_view(cluster), current().output.progress)
        raise_failures(failures, "cannot be reclaimed")
        shown.require_same(new)
        survey = _preview(cluster, execution.sessions, new)
        keys = [f"{node} has the unknown host key {key}" for node, key in new.unknown_keys.items()]
        names = cluster.declaration.names
        restarts = expected_restarts.restarts(survey, everywhere=True)
        unknown = [name for name in names if name not in survey.nodes]
        restarts += [
            Effect(Verb.RESTART, Kind.ALL, "services and containers", node) for node in unknown
        ]
        question = (
            "Settings that are not in provision.yaml return to their defaults. Manage cluster "
            f"'{name}' from this workspace?"
        )
        execution.context = execution.operation_on(cluster, SwarmOperation)
        findings = _Findings()
        return [
            _TakeOwnership(
                ", ".join(names), identity, findings, new, question=question, notes=keys
            ),
            _EndLostGrants(),
            _RegainConsul(findings),
            _RegainDocker(findings, expected=restarts),
        ]

    reclaimed: Cluster = execute(workspace, name, plan)
    return reclaimed


@dataclass(slots=True)
class _Findings:
    """What the first step reads from the nodes. Created machines need a new key for that."""

    survey: Survey = field(default_factory=Survey)
    agents: Mapping[str, Agent] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class _TakeOwnership(Step[Operation]):
    names: str
    identity: str
    findings: _Findings
    new_servers: NewServers

    reach = Reach.OWNERSHIP

    def describe(self) -> str:
        return f"reclaim {self.names}"

    def effects(self) -> Sequence[Effect]:
        return [
            Effect(Verb.KEEP, Kind.ALL, "services, volumes and Consul keys", self.names),
            Effect(
                Verb.RESTART,
                Kind.PART,
                "Consul and Docker",
                "one node at a time",
                "for new certificates",
            ),
            Effect(Verb.REPLACE, Kind.ALL, "certificates"),
            Effect(Verb.STOP, Kind.PART, "the access of other workspaces, exports and grants"),
        ]

    def run(self, operation: Operation, /) -> None:
        cluster, sessions = operation.cluster, operation.sessions
        identity, store = self.identity, cluster.store
        has_state = store.state_file.exists()
        if identity:  # The driver accepts only containers with this ID.
            store.write_file(store.identity_file, f"{identity}\n")
        try:
            survey = _connect(cluster, sessions, self.new_servers)
        except (MachineError, Unreachable) as error:
            if has_state:  # All other commands point here, and this one needs every stored node.
                error.hint = (
                    "start it and run the same command again; if it is lost, set PROVISION_DIR to "
                    "an empty folder and reclaim the other nodes there"
                )
            raise
        marks = _own_marks(cluster, survey)
        if not has_state and any(mark.is_rehearsal for mark in marks.values()):
            raise UsageError(
                f"cluster '{cluster.name}' is a rehearsal, which cannot be reclaimed without its "
                "state",
                hint="run `provision down` in the workspace that created it, and create it again",
            )
        host_names.adapt(cluster, survey)
        view = cluster.view(sessions)
        with_consul = [node for node in view.nodes if survey.nodes[node.name].owner.get("consul")]
        agents = consul_secrets.read_agents(dataclasses.replace(view, nodes=with_consul))
        swarm = _members(cluster, sessions, survey, agents)
        cluster.declaration = _as_running(cluster, survey, swarm, agents, is_new=not has_state)
        for server in () if has_state else cluster.declaration.servers:
            endpoint = addresses.as_running(cluster, survey.nodes[server.name])
            cluster.endpoints[server.name] = endpoint
            StaticDriver().remember(cluster.spec, server.name, server.index, endpoint)

        journal.RECLAIM.write(store)
        if not identity and (known := [mark.identity for mark in marks.values() if mark.identity]):
            store.write_file(store.identity_file, f"{known[0]}\n")
        store.take_over(after=max(mark.taken_over for mark in marks.values()))
        consul_secrets.keep_settings(cluster, agents)
        cluster.save()
        cluster.project.store_variables(store)
        marks = {node: ownership.new_mark(cluster, node, m.parts) for node, m in marks.items()}
        if failures := ownership.write_marks(cluster, sessions, survey, marks):
            raise MachineError("; ".join(map(str, failures)), hint="run the same command again")
        self.findings.survey = survey
        self.findings.agents = agents


class _EndLostGrants(Step[Operation]):
    """Nobody could revoke a key without its grant, and it would give access to the new secrets."""

    def describe(self) -> str:
        return "remove the SSH keys of lost grants"

    def run(self, operation: Operation, /) -> None:
        cluster, grants = operation.cluster, Grants(operation.cluster.store).all()
        keep = [key for grant in grants if not grant.revoked for key in grant.ssh_keys]
        server_access.remove_granted_keys(cluster, operation.sessions, cluster.endpoints, keep=keep)


@dataclass(frozen=True, slots=True)
class _RegainConsul(Step[Operation]):
    findings: _Findings

    def describe(self) -> str:
        return "give Consul new tokens and certificates, if it is formed"

    def run(self, swarm: Operation, /) -> None:
        if self.findings.agents:
            consul = ConsulOperation(swarm.cluster, swarm.sessions, swarm.progress)
            consul_secrets.regain(consul, self.findings.agents)
        consul_tls.ensure(swarm.cluster)


@dataclass(frozen=True, slots=True)
class _RegainDocker(Step[Operation]):
    findings: _Findings

    plays = True
    restarts_docker = True

    def describe(self) -> str:
        return "save the swarm's unlock key, and give the Engines new certificates"

    def run(self, operation: Operation, /) -> Cluster:
        cluster, survey = operation.cluster, self.findings.survey
        if survey.manager is not None:
            autolock.save_key(operation)
        elif any(node.is_in_swarm for node in survey.nodes.values()):
            operation.progress(
                Notice.warning(
                    "no swarm manager answers, so Docker keeps its old certificates; once "
                    "the swarm works, run `provision swarm unlock-key` if it has autolock, then "
                    "`provision up`"
                )
            )
        files = docker_tls.TlsFiles.of(cluster.store)
        docker_tls.ensure(cluster, renew_client=files.read(files.authority) is None)
        names = [name for name, node in survey.nodes.items() if node.engine != "absent"]
        if names and (survey.manager or not any(n.is_in_swarm for n in survey.nodes.values())):
            configure(operation, "tls", names)
        journal.RECLAIM.clear(cluster.store)
        return cluster


def _preview(cluster: Cluster, sessions: SessionPool, new: NewServers) -> Survey:
    """Survey the nodes that accept a login already, and raise the refusals that follow from it."""
    known = {n: e for n, e in cluster.endpoints.items() if not e.key_file or e.key_file.exists()}
    preview = dataclasses.replace(cluster, endpoints=known | new.endpoints)
    survey = look(preview, sessions, parts=["engine", "owner"], new=preview.endpoints)
    _own_marks(cluster, survey)
    identities = {node.swarm.get("NodeID") for node in survey.nodes.values()} - {None, ""}
    if survey.manager and len(identities) == len(cluster.declaration.nodes):
        rows = [row for row in survey.manager.schedule.nodes if row["Status"]["State"] == "ready"]
        others = {node_name(preview.nodes, row) for row in rows if row["ID"] not in identities}
        _refuse_missing(cluster, others - survey.nodes.keys())
    return survey


def _find(
    store: ClusterStore,
    servers: Sequence[DeclaredNode],
    options: Mapping[str, str],
    project: ProjectFile,
) -> tuple[Cluster, str]:
    """Return the cluster without its roles, and the ID in the labels of its containers, if any."""
    if state := store.read():
        cluster = Cluster.from_state(store, state)
        cluster.require_nodes()
        servers = _without_rehearsed(servers, cluster.declaration.shared_names)
        if unknown := [node.name for node in servers if node.name not in cluster.endpoints]:
            raise UsageError(
                f"this workspace has a cluster '{store.name}' without {', '.join(unknown)}",
                hint="set PROVISION_DIR to an empty folder to reclaim the cluster there",
            )
        return cluster, discovery.recorded_identity(cluster.driver, store.name)
    created = discovery.discover(store, options)
    driver, specs, shared_names = created.driver, created.specs, created.shared_names
    if not specs and not servers:
        raise UsageError(
            f"found no machines of cluster '{store.name}'",
            hint="name its servers, as in `provision cluster reclaim user@address ...`, or select "
            "another name with --cluster",
        )
    inventories = {node.name: node.inventory for node in servers if node.name in shared_names}
    servers = _without_rehearsed(servers, shared_names)
    nodes = [
        DeclaredNode(
            **{**dataclasses.asdict(spec), "image": _declared_image(spec.image)},
            driver=None if spec.index < FIRST_NAMED_INDEX or spec.name in shared_names else driver,
            is_numbered=spec.index < FIRST_NAMED_INDEX,
            is_inventory_machine=spec.name in shared_names,
            inventory=inventories.get(spec.name, ""),
        )
        for spec in specs
    ]
    defaults = NodeDefaults(disk=project.shape.get("disk"))
    if nodes and nodes[0].is_numbered:
        first = nodes[0]
        defaults = NodeDefaults(first.cpus, first.memory, defaults.disk, first.image)
    start = max([FIRST_NAMED_INDEX, *(node.index + 1 for node in nodes)])
    nodes += [dataclasses.replace(node, index=index) for index, node in enumerate(servers, start)]
    nodes[0] = dataclasses.replace(nodes[0], role="manager")
    declaration = Declaration(tuple(nodes), defaults, project.shape.get("subnet"))
    if not specs:
        driver, options = SERVER_DRIVER, {}
    return Cluster.declared(store, None, declaration, driver, options), created.identity


def _without_rehearsed(
    servers: Sequence[DeclaredNode], machines: frozenset[str]
) -> list[DeclaredNode]:
    """Leave out the hosts of an inventory that has created machines. They must not be contacted."""
    inventories = {node.inventory for node in servers if node.inventory and node.name in machines}
    return [node for node in servers if node.inventory not in inventories]


def _declared_image(image: str | None) -> str | None:
    """Return the release of an image that provision has built. Other images stay as they are."""
    if image is None or not image.startswith("provision"):
        return image
    return next((name for name in ALL_RELEASES if name in image and name != DEFAULT_RELEASE), None)


def _connect(cluster: Cluster, sessions: SessionPool, new: NewServers) -> Survey:
    """Start the machines, log in to them, and return their survey. The state is not saved."""
    for node in cluster.declaration.nodes:
        if node.is_server and node.name not in cluster.endpoints:
            endpoint = cluster.driver.create(
                cluster.spec, new.pinned(node.spec()), current().output.progress
            )
        else:
            endpoint = cluster.driver.start(cluster.spec, node.name)
        cluster.endpoints[node.name] = endpoint
    for name in cluster.plain_endpoints:  # They need the new key, too.
        cluster.plain_endpoints[name] = cluster.driver.start(cluster.spec, name)
    cluster.subnet = cluster.driver.subnet(cluster.spec)
    cluster.store.write_known_hosts(cluster.as_machines().endpoints)
    login_choice.use_working(cluster, sessions, cluster.endpoints)
    survey = look(cluster, sessions, parts=["engine", "owner", "network"])
    if survey.silent:
        raise Unreachable(
            "; ".join(f"{name} does not answer: {why}" for name, why in survey.silent.items()),
            hint="start it and run the same command again; leave out servers that are lost",
        )
    return survey


def _own_marks(cluster: Cluster, survey: Survey) -> dict[str, owner.Mark]:
    """Return the mark of each node. Raises UsageError unless all are from one such cluster."""
    marks = {}
    for name, node in survey.nodes.items():
        mark = owner.mark_of(node)
        if mark is not None and mark.cluster != cluster.name:
            raise UsageError(
                f"{name} belongs to cluster '{mark.cluster}', not '{cluster.name}'",
                hint=f"leave it out, or run `provision --cluster {mark.cluster} cluster reclaim`",
            )
        is_known = mark is not None or node.owner.get("consul")
        if not is_known and cluster.declaration.node(name).is_server:
            raise UsageError(
                f"{name} belongs to no cluster",
                hint="leave it out; `provision up` adopts it",
            )
        parts = {part: owner.FOUND for part in owner.PARTS if node.owner.get(part)}
        marks[name] = mark or owner.Mark(cluster.name, parts=parts)
    swarms = {(node.swarm.get("Cluster") or {}).get("ID") for node in survey.nodes.values()}
    if len({mark.identity for mark in marks.values()} - {""}) > 1 or len(swarms - {None, ""}) > 1:
        raise UsageError(
            f"{', '.join(marks)} belong to several clusters with the name '{cluster.name}'",
            hint="name only the servers of one of them; `--driver-option engine=URL` selects the "
            "Docker Engine on which container nodes are looked for",
        )
    return marks


def _members(
    cluster: Cluster, sessions: SessionPool, survey: Survey, agents: Mapping[str, Agent]
) -> dict[str, Member]:
    """Return the swarm's members by name, or nothing if no manager answers.

    Raises:
        UsageError: a running node was left out, which new secrets would cut off.
    """
    view = cluster.view(sessions)
    swarm = members(view, cluster.node(survey.manager.name)) if survey.manager else []
    running = {member.name for member in swarm if member.state == "ready"}
    for name in [name for name, agent in agents.items() if agent.is_server][:1]:
        with suppress(NoAnswer):  # A stopped agent is started later.
            rows = consul_api.json(
                view,
                cluster.node(name),
                "/v1/agent/members",
                action="list Consul's members",
                token=agents[name].token,
            )
            running |= {str(row["Name"]) for row in rows if row["Status"] == _CONSUL_ALIVE}
    _refuse_missing(cluster, running - survey.nodes.keys())
    for name in sorted({member.name for member in swarm} - survey.nodes.keys()):
        progress(clean(name), Notice.warning("this node is down, and is left out of the cluster"))
    swarm.sort(key=lambda member: member.state == "ready")  # A lost node may have the same name.
    return {member.name: member for member in swarm if member.name in survey.nodes}


def _refuse_missing(cluster: Cluster, names: set[str]) -> None:
    if missing := sorted(names):
        raise UsageError(
            f"cluster '{cluster.name}' also has the nodes {clean(', '.join(missing))}; nothing was "
            "changed",
            hint="name all its servers as user@address, or as NAME=user@address if NAME is not "
            "the host name; if this workspace has an outdated state of the cluster, set "
            "PROVISION_DIR to an empty folder",
        )


def _as_running(
    cluster: Cluster,
    survey: Survey,
    swarm: Mapping[str, Member],
    agents: Mapping[str, Agent],
    *,
    is_new: bool,
) -> Declaration:
    """Return the declaration with the roles and settings that the nodes have now."""
    declaration, requested = cluster.declaration, cluster.project.shape
    # Consul decides, because the next playbook would turn a server into a client.
    managers = (
        [name for name, agent in agents.items() if agent.is_server]
        or [name for name, member in swarm.items() if member.role == "manager"]
        or [name for name, node in survey.nodes.items() if node.swarm.get("ControlAvailable")]
    )
    if agents and not any(agent.is_server for agent in agents.values()):
        raise UsageError(
            "none of these nodes is a Consul server; nothing was changed",
            hint="name all servers of the cluster as user@address",
        )
    if is_new:
        count = requested.get("managers") or default_managers(len(declaration.nodes))
        managers = managers or declaration.names[:count]
        declaration = dataclasses.replace(
            declaration,
            has_consul=requested.get("has_consul", not swarm),
            insecure_consul=requested.get("insecure_consul", False),
            drain_managers=requested.get("drain_managers", False),
        )
    if managers:
        declaration = declaration.with_managers(managers)
    if agents:
        is_secure = any(agent.token for agent in agents.values())
        declaration = dataclasses.replace(
            declaration, has_consul=True, insecure_consul=not is_secure
        )
    for name, member in swarm.items():
        if member.availability in ("active", "pause", "drain"):
            declaration = declaration.with_availability(name, member.availability)
    return declaration
