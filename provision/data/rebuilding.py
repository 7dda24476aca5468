"""`provision cluster restore`: build a cluster from its backup, on machines without a swarm.

The data is in place before the swarm starts, so no service can start without it.
"""

from __future__ import annotations

import io
import json
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import asdict, replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path, PurePosixPath
from typing import Any

from provision import whole_file
from provision.cluster import ownership
from provision.cluster.act.creation import raise_failures
from provision.cluster.act.steps import Step
from provision.cluster.commands.bootstrap import bootstrap
from provision.cluster.consul import backup as consul_backup
from provision.cluster.data.last_backup import LastBackup
from provision.cluster.gate.passage import Kind, Visit, change
from provision.cluster.gate.unfinished import REBUILDING
from provision.cluster.model.declaration import Declaration, DeclaredNode
from provision.cluster.model.request import ClusterRequest
from provision.cluster.operation import ConsulOperation, SwarmOperation
from provision.cluster.planning.plan import Proposal, propose
from provision.cluster.survey.changes import Effect
from provision.cluster.survey.consent import Consent
from provision.cluster.survey.look import surviving_disks
from provision.cluster.swarm import backup as swarm_backup
from provision.cluster.up import up
from provision.data import contents
from provision.data.contents import Backup
from provision.data.restic import Repository
from provision.data.workloads import Workloads
from provision.errors import DataError, UsageError
from provision.machines import state as states
from provision.machines.releases import RELEASES
from provision.report.command_output import CommandOutput

_OF_OLD_MACHINES = re.compile(r"state\.json|(tls|consul)/servers/.*|group_vars/all/proxies\.yml")


def rebuild(
    workspace: Path,
    name: str,
    repository: Repository,
    *,
    named: str | None,
    servers: Sequence[DeclaredNode],
    driver: str | None,
    variables: Mapping[str, Any],
    consent: Consent,
    output: CommandOutput,
) -> None:
    """Rebuild a cluster from the named or the latest backup, or continue to do so.

    Parameters:
        servers: take the places of the old nodes. Without them, machines are created.
        driver, variables: as for ``up``.
    """

    def plan(visit: Visit) -> list[Step]:
        marker = visit.store.directory / REBUILDING
        begun = json.loads(marker.read_bytes()) if marker.exists() else {}
        backup = Backup.open(repository, visit.store, named or begun.get("backup"))
        completed = begun["completed"] if begun.get("backup") == backup.entry.id else []
        return _Rebuilding(visit, backup, output, completed, variables).steps(servers, driver)

    change(
        workspace,
        name,
        plan,
        scope="state",
        destroys=True,
        consent=consent,
        progress=output.progress,
        subscribers=[output],
    )


def successors(old: Declaration, new: Declaration) -> dict[str, str]:
    """Map each old node to the one with its name, or else to the next free one, managers first."""
    if len(new.nodes) < len(old.nodes):
        raise UsageError(
            f"the backup needs {len(old.nodes)} nodes, for {', '.join(old.names)}",
            hint="add nodes or servers; `provision node remove --move-data` removes them later",
        )

    def unmatched(own: Declaration, other: Declaration) -> list[str]:
        nodes = sorted(own.nodes, key=lambda node: not node.is_manager)
        return [node.name for node in nodes if node.name not in other.names]

    renamed = dict(zip(unmatched(old, new), unmatched(new, old), strict=False))
    return {name: renamed.get(name, name) for name in old.names}


def request_for(old: Declaration, name: str, servers: Sequence[DeclaredNode]) -> ClusterRequest:
    """Return the request for a cluster like the old one."""
    if old.servers and not servers:
        raise UsageError(
            f"the backup is from existing servers: {', '.join(old.names)}",
            hint="name a new server for each, as in `provision cluster restore user@address...`; "
            "or run `provision up` first to create machines",
        )
    nodes = [replace(n, name=f"{name}-node-{n.index}") if n.is_numbered else n for n in old.nodes]
    if servers:
        nodes = [replace(node, index=index, role="manager") for index, node in enumerate(servers)]
    names = successors(old, Declaration(tuple(nodes)))
    numbered = [node for node in nodes if node.is_numbered]
    request = ClusterRequest(
        nodes=len(numbered),
        numbers=[node.index for node in numbered],
        named=servers or [node for node in nodes if not node.is_numbered],
        manager_names=[names[node.name] for node in old.managers],
        availability={names[n.name]: n.availability for n in old.nodes if n.availability},
        labels={names[node.name]: node.labels for node in old.nodes if node.labels},
        has_consul=old.has_consul,
        insecure_consul=old.insecure_consul,
        drain_managers=old.drain_managers,
        autolock=old.autolock,
    )
    if not numbered:
        return request
    request = replace(request, subnet=old.subnet, **asdict(old.defaults))
    if releases := {
        str(n.index): str(n.image)
        for n in numbered
        if n.image in RELEASES and n.image != old.defaults.image
    }:
        return replace(
            request,
            image=None,
            release=old.defaults.image if old.defaults.image in RELEASES else None,
            node_releases=releases,
        )
    return request


class _Rebuilding:
    def __init__(
        self,
        visit: Visit,
        backup: Backup,
        output: CommandOutput,
        completed: list[str],
        variables: Mapping[str, Any],
    ) -> None:
        self._visit, self._store, self._backup, self._output = visit, visit.store, backup, output
        self._completed, self._variables = completed, variables
        self._state = states.load(backup.index.read(f"{contents.STATE}state.json").decode())
        has_consul = f"{contents.STATE}consul/disabled" not in backup.index.namelist()
        self._old = Declaration.load(self._state.declaration, has_consul=has_consul)
        self._names: dict[str, str] = {}
        self._reminder = ""

    def steps(self, servers: Sequence[DeclaredNode], driver: str | None) -> list[Step]:
        store, backup, is_new = self._store, self._backup, not self._store.state_file.exists()
        request = (
            request_for(self._old, store.name, servers) if is_new else ClusterRequest(named=servers)
        )
        arguments: dict[str, Any] = {
            "driver": driver,
            "driver_options": {},
            "variables": self._variables,
        }
        if is_new and not (servers or driver):
            arguments |= {
                "driver": self._state.driver,
                "driver_options": self._state.driver_options,
            }
        proposal = propose(
            store, request, self._visit.sessions, install=True, project=None, **arguments
        )
        raise_failures(proposal.failures, "cannot be adopted")
        self._names = successors(self._old, proposal.cluster.declaration)
        if "data" not in self._completed:
            self._refuse_swarms(proposal)
        swarm, obstacle = self._swarm_archive()
        has_consul = proposal.cluster.has_consul
        details = [
            str(backup.entry),
            *(f"{new} takes the place of {old}" for old, new in self._names.items() if old != new),
        ]
        details += [f"warning: the backup lacks {line}" for line in backup.manifest["missing"]]
        if obstacle:
            self._reminder = f"warning: your stacks have to be deployed again, because {obstacle}"
            details.append(self._reminder)

        def create() -> None:
            if is_new:
                self._write_files()
            up(
                store.root,
                store.name,
                request,
                output=self._output,
                consent=Consent(yes=True),
                **arguments,
            )

        steps = [
            Step(
                f"set up {', '.join(proposal.cluster.declaration.names)}",
                create,
                list(self._effects(proposal)),
                details,
                f"Rebuild cluster '{store.name}' from this backup?",
            ),
            *self._once("data", "restore volumes, folders and images", self._restore_data),
        ]
        if has_consul and contents.CONSUL in backup.index.namelist():
            steps += self._once("consul", "restore Consul", self._restore_consul)
        if not obstacle:
            steps += self._once("swarm", "restore the swarm", partial(self._restore_swarm, swarm))
        return [*steps, Step("wait for the cluster and its services", self._finish)]

    def _once(self, key: str, description: str, action: Callable[[], None]) -> list[Step]:
        """Return a step that must not be repeated, because services may have written since."""

        def run() -> None:
            self._record()
            action()
            self._completed.append(key)
            self._record()

        return [] if key in self._completed else [Step(description, run)]

    def _record(self) -> None:
        progress = {"backup": self._backup.entry.id, "completed": self._completed}
        self._store.write_file(self._store.directory / REBUILDING, json.dumps(progress))
        LastBackup(self._backup.entry.time, str(self._backup.repository)).write(self._store)

    def _refuse_swarms(self, proposal: Proposal) -> None:
        survey, present = proposal.survey, proposal.present
        busy = [f"{name} is in a swarm" for name, node in survey.nodes.items() if node.is_in_swarm]
        if not (self._store.directory / REBUILDING).exists():
            busy += [f"{name} does not answer" for name in survey.silent]
            disks = (
                surviving_disks(present, present.driver.machines(present.spec)) if present else ()
            )
            busy += [f"`provision up` brings the disk of {name} back" for name in disks]
        if busy:
            raise UsageError(
                f"nothing was changed, because a rebuild needs unused machines: {'; '.join(busy)}",
                hint="use --service or --volume to restore data in this cluster, or add `--cluster "
                f"NAME --backup {self._backup.entry.id} --repository {self._backup.repository}` to "
                "rebuild it beside this one",
            )

    def _effects(self, proposal: Proposal) -> Iterator[Effect]:
        yield from proposal.plan.effects
        if "data" not in self._completed:
            yield from self._workloads.effects(proposal.survey.nodes)
        if any(node.owner.get("consul") for node in proposal.survey.nodes.values()):
            yield Effect(
                "keep",
                "Consul's",
                "present data",
                details="as a snapshot in the cluster's directory",
            )

    def _swarm_archive(self) -> tuple[bytes, str]:
        """Return the swarm's backup, and why Docker cannot start from it, or ""."""
        archive = io.BytesIO()
        about = swarm_backup.About(**self._backup.manifest["swarm"])
        about = replace(about, host=self._names.get(about.host, about.host))
        swarm_backup.pack(io.BytesIO(self._backup.index.read(contents.SWARM)), about, archive)
        content = archive.getvalue()
        # An interrupted restore knows its archive by the hash, so gzip's time stamp is cleared.
        content = content[:4] + bytes(4) + content[8:]
        about = swarm_backup.describe(content)
        if datetime.fromisoformat(about.expires) < datetime.now(UTC):
            return content, f"the swarm's certificate has expired at {about.expires}"
        return content, "Docker cannot restore a swarm with autolock" if about.locked else ""

    def _write_files(self) -> None:
        """Write the keys and settings. The new machines get a new ID and new certificates."""
        index, root = self._backup.index, self._store.directory
        words = {**self._names, self._backup.manifest["directory"]: str(root)}
        pattern = re.compile(rf"(?<![\w-])({'|'.join(map(re.escape, words))})(?![\w-])")
        self._record()
        for member in index.namelist():
            name = member.removeprefix(contents.STATE)
            if name == member or _OF_OLD_MACHINES.fullmatch(name):
                continue
            if name.startswith("/") or ".." in PurePosixPath(name).parts:
                raise DataError(f"{self._backup.entry} contains an unexpected file: {member!r}")
            file, content = root / name, index.read(member)
            if file.parent.name == "host_vars":
                file = file.with_stem(self._names.get(file.stem, file.stem))
            if file.name in ("monitoring.yml", "registry.yml"):
                content = pattern.sub(lambda match: words[match[1]], content.decode()).encode()
            elif file.suffix == ".yml":
                content = content.replace(self._backup.manifest["directory"].encode(), bytes(root))
            file.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
            whole_file.write(file, content, durable=True)

    def _operation(self, kind: type[Kind]) -> Kind:
        self._visit.cluster = self._visit.read_cluster()
        self._visit.cluster.use_settings(None, self._variables)
        return self._visit.operation(kind)

    def _restore_data(self) -> None:
        self._workloads.restore(self._operation(SwarmOperation))

    @property
    def _workloads(self) -> Workloads:
        return Workloads(self._backup, self._old, self._names)

    def _bootstrap(self, *parts: str) -> None:
        bootstrap(
            self._store.root,
            self._store.name,
            parts,
            output=self._output,
            variables=self._variables,
        )

    def _restore_consul(self) -> None:
        self._bootstrap("consul")
        file = self._store.directory / contents.CONSUL
        whole_file.write(file, self._backup.index.read(contents.CONSUL))
        operation = self._operation(ConsulOperation)
        operation.settle()
        operation.progress("restoring Consul")
        # On new machines, its repairs and its way back are no news.
        consul_backup.restore(replace(operation, progress=lambda line: None), file)
        file.unlink()

    def _restore_swarm(self, archive: bytes) -> None:
        operation = self._operation(SwarmOperation)
        ownership.record_forming(operation.cluster, operation.sessions, ["swarm"])
        host = self._names.get(self._backup.manifest["swarm"]["host"])
        manager = next((node for node in operation.view.managers if node.name == host), None)
        self._workloads.restore_swarm(operation, archive, manager)

    def _finish(self) -> None:
        self._bootstrap("consul", "swarm")
        operation = self._operation(SwarmOperation)
        self._workloads.start(operation)
        for part, command in (("monitoring", "monitoring install"), ("registry", "image registry")):
            if self._store.secrets.with_name(f"{part}.yml").exists():
                operation.progress(f"warning: run `provision {command}` again for the new nodes")
        if self._reminder:
            operation.progress(self._reminder)
        if self._backup.entry.cluster != self._store.name:  # A copy gets backups of its own.
            LastBackup.forget(self._store)
        (self._store.directory / REBUILDING).unlink()
