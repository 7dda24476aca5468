"""The cluster in a backup: its nodes, their successors, and its keys and settings."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace
from pathlib import Path, PurePosixPath

from provision import whole_file
from provision.cluster.model.declaration import Declaration, DeclaredNode
from provision.cluster.model.request import ClusterRequest
from provision.data import contents
from provision.data.contents import Backup
from provision.errors import DataError, UsageError
from provision.machines import state as states
from provision.machines.releases import ALL_RELEASES

_OF_OLD_MACHINES = re.compile(r"state\.json|(tls|consul)/servers/.*|group_vars/all/proxies\.yml")


class SavedCluster:
    """The state in a backup. Raises DataError if a file's name leads out of its directory.

    Attributes:
        files: the keys and settings by path. New machines get a new ID and new certificates.
    """

    def __init__(self, backup: Backup) -> None:
        self.backup, self.files = backup, dict[str, bytes]()
        self.state = states.load(backup.index.read(f"{contents.STATE}state.json").decode())
        for member in backup.index.namelist():
            name = member.removeprefix(contents.STATE)
            if name == member or _OF_OLD_MACHINES.fullmatch(name):
                continue
            if name.startswith("/") or ".." in PurePosixPath(name).parts:
                raise DataError(f"{backup.entry} contains an unexpected file: {member!r}")
            self.files[name] = backup.index.read(member)
        has_consul = "consul/disabled" not in self.files
        self.declaration = Declaration.load(self.state.declaration, has_consul=has_consul)

    def write(self, files: Mapping[str, bytes], root: Path, names: Mapping[str, str]) -> None:
        """Write files into a cluster's directory, with its path and the names of its nodes."""
        directory = self.backup.manifest["directory"]
        words = {**names, directory: str(root)}
        pattern = re.compile(rf"(?<![\w-])({'|'.join(map(re.escape, words))})(?![\w-])")
        for name, saved in files.items():
            file, content = root / name, saved
            if file.parent.name == "host_vars":
                file = file.with_stem(names.get(file.stem, file.stem))
            if file.name in ("monitoring.yml", "registry.yml"):
                content = pattern.sub(lambda match: words[match[1]], content.decode()).encode()
            elif file.suffix == ".yml":
                content = content.replace(directory.encode(), bytes(root))
            file.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
            whole_file.write(file, content, durable=True)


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
    if any(node.is_inventory_machine for node in nodes):
        request = replace(
            request,
            limit=old.limit,
            machine_overrides=old.machine_overrides,
            is_rehearsal=old.is_rehearsal,
            playbook_folder=old.playbook_folder,
            plain_machines=old.plain_machines,
            plain_memory=old.plain_memory,
        )
    elif not numbered:
        return request
    request = replace(request, subnet=old.subnet, **asdict(old.defaults))
    if releases := {
        str(n.index): str(n.image)
        for n in numbered
        if n.image in ALL_RELEASES and n.image != old.defaults.image
    }:
        return replace(
            request,
            image=None,
            release=old.defaults.image if old.defaults.image in ALL_RELEASES else None,
            node_releases=releases,
        )
    return request
