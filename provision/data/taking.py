"""`provision cluster backup`: save a running cluster with its data."""

from __future__ import annotations

import json
import secrets
import shlex
import tempfile
import zipfile
from collections.abc import Callable, Iterator, Mapping
from dataclasses import asdict, replace
from datetime import UTC, datetime
from functools import partial
from itertools import dropwhile
from pathlib import Path
from typing import IO

from provision.access.homes import Homes, constraint, constraints, data_of, replicas, setting
from provision.agent.docker.images import find_image
from provision.cluster.act.steps import Step
from provision.cluster.connections import node_ssh
from provision.cluster.connections.engines import engine_errors, engine_of
from provision.cluster.consul import backup as consul_backup
from provision.cluster.data import archives
from provision.cluster.data.last_backup import LastBackup
from provision.cluster.images.names import names_to_save
from provision.cluster.images.source import ImageSource
from provision.cluster.operation import SwarmOperation
from provision.cluster.swarm import backup as swarm_backup
from provision.cluster.swarm.returning import own_labels
from provision.data import contents
from provision.data.contents import Part, tagged
from provision.data.moving import Household, places
from provision.data.restic import NoRepository, Repository
from provision.errors import MachineError, UsageError
from provision.terminal import clean
from provision.verify.checks.swarm import LABEL

DUMP = "provision.dump"
"""The label of a service with a command whose output is stored too."""

_FILES = ("state.json", "id_ed25519", "id_ed25519.pub")
_FOLDERS = (
    "group_vars",
    "host_vars",
    "tls",
    "consul",
    "grants",
    "registry",
    "software",
    "examples",
)


class Taking:
    """One backup.

    Attributes:
        missing: why data is not in it. The rest is saved all the same.
        identity: its ID, once it is complete.
    """

    def __init__(self, operation: SwarmOperation, repository: Repository) -> None:
        self._operation, self._cluster, self._repository = operation, operation.cluster, repository
        self._homes = Homes.read(operation.view)
        self._cluster_tag = f"cluster={self._cluster.store.read_identity()}"
        self._tags = [self._cluster_tag, f"run={secrets.token_hex(8)}"]
        self._parts: list[Part] = []
        self.missing: list[str] = []
        self.identity = ""

    def steps(self, keep: Mapping[str, int]) -> list[Step]:
        """Return the steps. ``keep`` maps restic's periods, such as ``daily``, to numbers."""
        repository, steps = self._repository, []
        if Path(repository.location).is_relative_to(self._cluster.store.directory):
            raise UsageError(
                f"{repository} would be deleted together with the cluster",
                hint="use another --repository",
            )
        try:
            repository.run("cat", "--no-lock", "config")
        except NoRepository:
            steps.append(
                Step(f"create the repository {repository}", partial(repository.run, "init"))
            )
        steps += [*self._data(), *self._images()]
        steps.append(
            Step(
                "save the swarm, Consul, and the cluster's state and secrets",
                self._save_index,
                (),
                list(self._warnings()),
            )
        )
        if keep and not self.missing:  # An old backup may be the last one with the missing data.
            rules = [f"--keep-{period}={count}" for period, count in keep.items()]
            steps.append(
                Step(f"delete old backups: {' '.join(rules)}", partial(self._forget, rules))
            )
        return steps

    def _warnings(self) -> Iterator[str]:
        saved = places(self._homes)
        for name, spec in self._homes.specs.items():
            followed = (h for h in saved.values() if constraint(h.service) in constraints(spec))
            unsaved = data_of(spec).keys() - {source for home in followed for source in home.data}
            if name not in saved and (data := ", ".join(sorted(unsaved))):
                yield clean(f"warning: {data} is not saved for {name}, which is no single replica")
        if (self._homes.engine.get("/swarm")["Spec"].get("EncryptionConfig") or {}).get(
            "AutoLockManagers"
        ):
            yield "warning: with autolock, a rebuild restores the data, but not the services"

    def _data(self) -> Iterator[Step]:
        homes, seen = self._homes, set[str]()
        for service, home in sorted(
            places(homes).items(), key=lambda item: item[0] not in homes.specs
        ):
            if service in seen or not (home.data and (home.node or service in homes.records)):
                continue
            household = Household.of(self._operation, homes, home, measure=False)
            if not household.sources:
                continue
            if service not in household.intact:
                is_silent = home.node in self._cluster.endpoints.keys() - household.copies.keys()
                if service in homes.specs or is_silent:
                    reason = (
                        "no longer has it" if home.node in household.copies else "does not answer"
                    )
                    self.missing.append(
                        f"the data of service {service}, because {home.node} {reason}"
                    )
                continue
            copies = household.copies[home.node]
            members = [m for m in household.members if m.service in household.intact]
            seen |= {member.service for member in members}
            paths = {s: copies[s].path for s in household.sources if s in copies}
            labels = {source: household.labels(source) for source in paths}
            part = Part(
                "data",
                f"{service}.tar",
                home.node,
                "",
                paths,
                labels,
                {m.service: m.data for m in members},
            )
            pack = partial(archives.pack, self._cluster, home.node, list(paths))
            yield self._step(
                f"save {', '.join(paths)} of {household.names} on {home.node}", part, pack
            )
            for name in part.services:
                spec = homes.specs.get(name)
                if spec and replicas(spec) and (command := setting(spec, DUMP)):
                    dump = partial(self._dump, home.node, name, command)
                    yield self._step(
                        f"save the dump of {name}", Part("dump", f"{name}.dump", home.node), dump
                    )

    def _dump(self, node: str, service: str, command: str, target: IO[bytes]) -> None:
        script = (
            'id=$(docker ps -q -f "label=com.docker.swarm.service.name=$0" | head -1); '
            'exec docker exec -i "${id:?no task runs}" sh -es'
        )
        remote = shlex.join(["sh", "-c", script, service])
        node_ssh.stream(
            self._cluster, node, remote, root=True, stdin=command.encode(), stdout=target
        )

    def _images(self) -> Iterator[Step]:
        specs = [spec for spec in self._homes.specs.values() if not setting(spec, LABEL)]
        images = {
            (spec["TaskTemplate"].get("ContainerSpec") or {}).get("Image", "@") for spec in specs
        }
        wanted = names_to_save(images)
        ready = {name for name, row in self._homes.entries if row["Status"]["State"] == "ready"}
        for node in sorted(self._cluster.nodes, key=lambda node: node.swarm != "manager"):
            if not wanted or node.name not in ready or self._operation.view.check_connection(node):
                continue
            with engine_errors(node.name):
                engine = engine_of(self._cluster, node.name)
                present = sorted(image for image in wanted if find_image(engine, image))
            wanted -= set(present)
            if local := [
                i
                for i in present
                if not ImageSource({i: ""}, 0, "", engine=engine).is_in_registry()
            ]:
                part = Part("images", f"images-{node.name}.tar", node.name)
                yield self._step(
                    f"save the images {', '.join(local)}",
                    part,
                    partial(self._export, node.name, local),
                )

    def _export(self, node: str, images: list[str], target: IO[bytes]) -> None:
        node_ssh.stream(
            self._cluster,
            node,
            shlex.join(["docker", "save", "--", *images]),
            root=True,
            stdout=target,
        )

    def _step(self, description: str, part: Part, write: Callable[[IO[bytes]], None]) -> Step:
        def run() -> None:
            self._operation.progress(clean(description.replace("save", "saving", 1)))
            try:
                snapshot = self._repository.store(
                    part.name, self._cluster.name, [contents.PART, *self._tags], write
                )
            except MachineError as error:
                if not error.host:  # The repository has failed, and not just one node.
                    raise
                self.missing.append(f"{part.name} from {part.node}: {error.message}")
            else:
                self._parts.append(replace(part, snapshot=snapshot))

        return Step(description, run)

    def _save_index(self) -> None:
        cluster, root = self._cluster, self._cluster.store.directory
        self._operation.progress("saving the swarm" + (" and Consul" if cluster.has_consul else ""))
        with tempfile.TemporaryFile(dir=root) as file:
            with zipfile.ZipFile(file, "w", strict_timestamps=False) as index:
                with index.open(contents.SWARM, "w") as state:
                    about = swarm_backup.copy_live(self._operation, state)
                if cluster.has_consul:
                    self._save_consul(index)
                paths = [path for folder in _FOLDERS for path in sorted((root / folder).rglob("*"))]
                for path in filter(Path.is_file, [*(root / name for name in _FILES), *paths]):
                    index.write(path, f"{contents.STATE}{path.relative_to(root)}")
                manifest = {
                    "format": contents.FORMAT,
                    "directory": str(root),
                    "swarm": asdict(about),
                    "labels": {
                        name: own_labels(row["Spec"].get("Labels") or {})
                        for name, row in self._homes.entries
                    },
                    "parts": list(map(asdict, self._parts)),
                    "missing": self.missing,
                }
                index.writestr(contents.MANIFEST, json.dumps(manifest, indent=2))
            file.seek(0)
            services = [f"service={name}" for part in self._parts for name in part.services]
            tags = [contents.BACKUP, *self._tags, *services]
            tags += [] if self.missing else [contents.COMPLETE]
            self.identity = self._repository.store(contents.INDEX, cluster.name, tags, file)[:8]
        if not self.missing:
            LastBackup(
                datetime.now(UTC).isoformat(timespec="seconds"), str(self._repository)
            ).write(cluster.store)

    def _save_consul(self, index: zipfile.ZipFile) -> None:
        file = self._cluster.store.directory / "backups" / "consul-for-restic.snap"
        try:
            consul_backup.save(self._cluster, file)
            index.write(file, contents.CONSUL)
        except MachineError as error:
            self.missing.append(f"Consul's data: {error.message}")
        finally:
            file.unlink(missing_ok=True)

    def _forget(self, rules: list[str]) -> None:
        """Let restic choose among this cluster's backups, then delete the parts that none names."""
        if self.missing:
            return
        repository = self._repository
        before = contents.entries(repository)
        repository.run("unlock")  # This removes only the locks of processes that have ended.
        repository.run(
            "forget", "--group-by=host", f"--tag={contents.COMPLETE},{self._cluster_tag}", *rules
        )
        rows = repository.snapshots(self._cluster_tag)
        # Incomplete backups take no place of a complete one, and expire with the one before them.
        kept = dropwhile(lambda row: contents.COMPLETE not in row["tags"], rows)
        runs = [tagged(row, "run") for row in kept if contents.BACKUP in row["tags"]]
        if unused := [row["id"] for row in rows if tagged(row, "run") not in runs]:
            repository.run("forget", *unused)
        remaining = contents.entries(repository)
        for entry in (entry for entry in before if entry not in remaining):
            self._operation.progress(f"deleted {entry}")
        repository.run("prune")
