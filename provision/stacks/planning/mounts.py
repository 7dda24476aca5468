"""Decide what each mounted path of a project is: data of the stack, or files to send along.

The table "Mounted files" in docs/reference/compose.md has the rules for users. A path that is data
gets a *node path*, which is usually a folder of the stack, such as /srv/provision-stacks/shop/data.
"""

import posixpath
import re
from collections.abc import Mapping
from dataclasses import dataclass

from provision.access import homes
from provision.agent.cluster.data import STACK_FOLDERS
from provision.agent.cluster.survey.stored import may_hold_data
from provision.compose.mistakes import Mistakes
from provision.compose.stack import Stack
from provision.docker_types import MountSpec, ServiceSpec, replicas
from provision.errors import DataError, Location
from provision.notices import Notice
from provision.stacks.planning.plan import StackPlan
from provision.stacks.planning.sent_files import SentFiles
from provision.stacks.request import ProjectPath, StackRequest
from provision.stacks.snapshot import StackSnapshot
from provision.stacks.specs import binds, file_targets, is_within, mounts, stack_folder

SEED = "provision.seed"
"""The label that lists the targets of mounts whose files are the first contents of data."""

_FILE_NAME = re.compile(
    r".*\.(cfg|cnf|conf|crt|db|env|ini|js|json|key|pem|php|py|sh|sql|sqlite3?|toml|txt|xml|ya?ml)"
    r"|(.*/)?[A-Z]\w+file"
)
_DATA_FILE = re.compile(r".*\.(db|log|rdb|sqlite3?)|(.*/)?acme\.json")
_SETTINGS_FOLDER = re.compile(r"(/usr/local)?/etc/.*|.*\.d")
_SQLITE = b"SQLite format 3\0"


@dataclass(frozen=True, slots=True)
class _Bind:
    """A service's bind mount, and its line in the Compose file."""

    spec: ServiceSpec
    mount: MountSpec
    at: Location

    @property
    def service(self) -> str:
        return str(self.spec["Name"])

    @property
    def source(self) -> str:
        return str(self.mount["Source"])

    @property
    def target(self) -> str:
        return posixpath.normpath(str(self.mount["Target"]))

    @property
    def is_writable(self) -> bool:
        return not self.mount.get("ReadOnly")


class Mounts:
    """The mounted paths of one plan. It changes the stack that it gets.

    Attributes:
        seeds: the project's paths with the first contents of the stack's folders, by folder.
    """

    def __init__(self, plan: StackPlan, request: StackRequest, stack: Stack) -> None:
        snapshot = plan.snapshot
        self._plan = plan
        self._snapshot = snapshot
        self._request = request
        self._stack = stack
        self._sent_files = SentFiles(plan, stack)
        self._data = _known_data(snapshot)
        self._on_nodes: set[str] = set().union(*snapshot.paths.values())
        """The mounted paths that exist on some node."""
        self._all_nodes_answer = len(snapshot.paths) >= len(dict(snapshot.layout.entries))
        self.seeds: dict[str, str] = {}

    def resolve(self) -> None:
        """Give each mount its path on the nodes, or its files. Raises DataError."""
        mistakes = Mistakes()
        declared_binds = self._declared_binds(mistakes)
        node_paths = self._node_paths(declared_binds)
        for bind in declared_binds:
            node_path = self._node_path_of(bind.source, node_paths)
            if node_path:
                if node_path != bind.source:
                    bind.mount["Source"] = node_path
                    bind.mount.pop("EarlierSource", None)
            elif self._is_missing_on_nodes(bind):
                with mistakes.collect():
                    self._send(bind)
        mistakes.raise_all()
        self._sent_files.warn_of_exposed_secrets()

    def _declared_binds(self, mistakes: Mistakes) -> list[_Bind]:
        """Return the bind mounts in the services' ``volumes``, and collect mistakes in seeds."""
        declared = []
        sections = self._stack.sections.get("services", ())
        for spec, section in zip(self._stack.services, sections, strict=False):
            locations = {entry.text("target"): entry.at for entry in section.entries("volumes")}
            for mount in binds(spec):
                if mount["Target"] in locations:
                    declared.append(_Bind(spec, mount, locations[mount["Target"]]))
            for target in _seeded_targets(spec):
                with mistakes.collect():
                    self._require_project_path(spec, target, section.at)
        return declared

    def _require_project_path(self, spec: ServiceSpec, seeded_target: str, at: Location) -> None:
        source = mounts(spec).get(seeded_target, {}).get("Source")
        if source not in self._request.paths:
            raise DataError(
                f"service {spec['Name']} has {seeded_target} in {SEED}, but mounts no path of "
                "the project there",
                at=at,
                hint="name the path in the container, such as /data for ./files:/data",
            )

    def _node_paths(self, declared_binds: list[_Bind]) -> dict[str, str]:
        """Return the node path of each path of the project that is data. Raises DataError.

        Data that any service already has goes before new data, so there are two passes.
        """
        project_binds = [bind for bind in declared_binds if bind.source in self._request.paths]
        node_paths: dict[str, str] = {}
        for find_node_path in (self._existing_node_path, self._new_node_path):
            for bind in project_binds:
                if bind.source in node_paths:
                    continue
                node_path = find_node_path(bind)
                if node_path:
                    self._refuse_seed_over_data(bind, node_path)
                    node_paths[bind.source] = node_path
        return node_paths

    def _refuse_seed_over_data(self, bind: _Bind, folder: str) -> None:
        if folder in self.seeds and folder in self._on_nodes:
            raise DataError(
                f"service {bind.service} cannot get first contents in {folder}, because "
                "the stack already has data below that folder",
                at=bind.at,
                hint=f"remove {SEED}, or move these files to a folder of their own",
            )

    def _node_path_of(self, source: str, node_paths: Mapping[str, str]) -> str:
        """Return the node path of a source that is data, or an empty part of data, or else ""."""
        paths = self._request.paths
        is_empty = source in paths and paths[source].is_empty
        if source not in node_paths and not is_empty:
            return ""
        outer_paths = [outer for outer in node_paths if is_within(source, outer)]
        if not outer_paths:
            return ""
        nearest = max(outer_paths, key=len)
        # Up to 0.6.0, a final slash led to another folder, which may hold data by now.
        earlier_path = node_paths[nearest] + source.removeprefix(nearest)
        if earlier_path in self._data or self._is_mounted_now(earlier_path):
            return earlier_path
        return _join(node_paths[nearest], nearest, source)

    def _is_mounted_now(self, node_path: str) -> bool:
        running = self._snapshot.running.values()
        return any(mount["Source"] == node_path for spec in running for mount in binds(spec))

    def _existing_node_path(self, bind: _Bind) -> str:
        """Return where the stack already has a path of the project, from any checkout, or ""."""
        stack = self._snapshot.stack
        relative = self._request.paths[bind.source].relative
        folder = stack_folder(stack, relative)
        for node_path in (*self._mounted_paths(bind, folder), *self._paths_of_old_home(bind)):
            if node_path == folder:
                return folder
            if node_path in (bind.source, bind.mount.get("EarlierSource")):
                return ""  # The nodes have it under the same path as this machine.
            if self._is_other_checkout(node_path, bind):
                self._plan.say(
                    Notice.note(f"./{relative} of stack {stack} is {node_path} on its nodes")
                )
                return node_path

        if folder not in self._on_nodes:
            return ""
        # A folder that is not known as data may exist only because it has data below it.
        inner_paths = (self._data | self._on_nodes) - {folder}
        is_parent = any(is_within(inner, folder) for inner in inner_paths)
        return folder if folder in self._data or not is_parent else ""

    def _mounted_paths(self, bind: _Bind, folder: str) -> list[str]:
        """Return the paths of running services that a mount may mean.

        All of its own service come first. Those of others need its target, or to be its folder.
        """
        of_its_service = []
        of_other_services = []
        for name, old in self._snapshot.running.items():
            for old_mount in binds(old):
                if name == bind.service:
                    of_its_service.append(old_mount["Source"])
                elif old_mount["Target"] == bind.mount["Target"] or old_mount["Source"] == folder:
                    of_other_services.append(old_mount["Source"])
        return [*of_its_service, *of_other_services]

    def _paths_of_old_home(self, bind: _Bind) -> list[str]:
        """Return the data that may still have files at the home of a service that was removed."""
        snapshot = self._snapshot
        home = snapshot.layout.records.get(bind.service)
        if home is None or bind.service in snapshot.running:
            return []
        if home.node not in snapshot.copies:  # A node that does not answer may have all of it.
            return list(home.data)
        return [source for source in home.data if snapshot.holders(source)]

    def _is_other_checkout(self, node_path: str, bind: _Bind) -> bool:
        """Return whether a node's path is what a mount meant in another checkout of the project."""
        if is_within(node_path, STACK_FOLDERS) or not may_hold_data(node_path):
            return False
        if self._is_mounted_by_name(node_path):
            return False
        ending = _ending(self._request.paths[bind.source])
        if ending != self._longest_ending(node_path):
            return False

        old = self._snapshot.running.get(bind.service, bind.spec)
        is_at_same_target = mounts(old).get(bind.mount["Target"], {}).get("Source") == node_path
        if node_path in self._data:
            # The ending of the project's own folder is empty, so it fits any path.
            return is_at_same_target or bool(ending)
        return is_at_same_target and bind.source not in self._on_nodes

    def _is_mounted_by_name(self, path: str) -> bool:
        """Return whether the files have this very path as the source of some mount."""
        for spec in self._stack.services:
            if any(mount["Source"] == path for mount in binds(spec)):
                return True
        return False

    def _longest_ending(self, node_path: str) -> str | None:
        """Return the longest ``_ending`` of the project's paths with which a node's path ends."""
        endings = [_ending(path) for path in self._request.paths.values()]
        matching = [ending for ending in endings if node_path.endswith(ending)]
        return max(matching, key=len, default=None)

    def _new_node_path(self, bind: _Bind) -> str:
        """Return the folder for a path of the project that is new data, or "". Adds its seed."""
        if not self._is_missing_on_nodes(bind):
            return ""
        path = self._request.paths[bind.source]
        folder = stack_folder(self._snapshot.stack, path.relative)
        is_seeded = bind.target in _seeded_targets(bind.spec)
        if not is_seeded and not self._looks_like_data(bind, path):
            return folder if folder in self._data else ""
        if path.kind == "file" or not path.is_empty:
            self.seeds[folder] = bind.source
        return folder

    def _looks_like_data(self, bind: _Bind, path: ProjectPath) -> bool:
        """Return whether a mount is writable and empty, with no sign that it should have files."""
        if not bind.is_writable or not path.is_empty:
            return False
        is_missing_file = path.kind == "missing" and _FILE_NAME.fullmatch(path.relative)
        return not is_missing_file and not self._was_sent(bind)

    def _was_sent(self, bind: _Bind) -> bool:
        """Return whether the running service has configs or secrets in place of a mount."""
        old = self._snapshot.running.get(bind.service)
        if not old:
            return False
        target = bind.mount["Target"]
        old_mount = mounts(old).get(target)
        if old_mount and old_mount["Type"] != "tmpfs":  # A sent folder has a tmpfs, a file none.
            return False
        return any(is_within(file_target, target) for file_target in file_targets(old))

    def _is_missing_on_nodes(self, bind: _Bind) -> bool:
        """Return whether nodes have answered, and a mount's source counts as being on none."""
        return bool(self._snapshot.paths) and not self._is_on_a_node(bind)

    def _is_on_a_node(self, bind: _Bind) -> bool:
        """Return whether a mount's source exists on some node, or has to be assumed there."""
        names = {bind.source, bind.mount.get("EarlierSource") or bind.source}
        if names & self._data:
            return True
        exists = bool(names & self._on_nodes)
        may_exist = exists or not self._all_nodes_answer
        if may_exist and names & _bound_sources(self._snapshot):
            return True

        paths = self._request.paths
        project_paths_on_nodes = (self._on_nodes & paths.keys()) - {bind.source}
        inner_paths = [path for path in project_paths_on_nodes if is_within(path, bind.source)]
        if inner_paths and bind.source in paths:
            return self._has_entries_on_a_node(bind.source, inner_paths)
        return exists

    def _has_entries_on_a_node(self, folder: str, inner_paths: list[str]) -> bool:
        """Return whether a node has a project's folder as more than the parent of other mounts.

        A node's copy of ./data also creates the folders above it, without their files.
        """
        other_entries = set()
        for name in self._request.paths[folder].entries:
            entry = f"{folder}/{name}"
            leads_to_mount = any(is_within(inner, entry) for inner in inner_paths)
            if not leads_to_mount:
                other_entries.add(entry)
        if not other_entries:  # The project's folder has nothing else either.
            return True
        return bool(other_entries & self._on_nodes)

    def _send(self, bind: _Bind) -> None:
        """Replace a mount with a copy of its files, or warn why not. Raises DataError."""
        path = self._request.paths.get(bind.source)
        if path and bind.is_writable:
            self._refuse_copy_over_data(bind)
        subject = f"service {bind.service} mounts {bind.source}, which no node has"
        reason = self._why_not_sent(bind, path)
        if path and not reason:
            if bind.is_writable:
                self._announce_read_only_copy(bind, path, subject)
            self._sent_files.replace_mount(bind.spec, bind.mount, path)
            return

        message = f"{subject}, and which cannot be sent: {reason}"
        waits_for_tasks = not self._request.options.detach and replicas(bind.spec) != 0
        if self._all_nodes_answer and waits_for_tasks:  # The deployment is certain to fail.
            raise DataError(message, at=bind.at, hint=_hint_for_unsent(bind, path))
        self._plan.warn(bind.at.hide(message))

    def _announce_read_only_copy(self, bind: _Bind, path: ProjectPath, subject: str) -> None:
        """Warn that a writable mount is sent. Raises DataError if it may be new data."""
        advice = self._advice_for_writable_copy(bind, path)
        if _may_be_written(bind, path) and not self._was_sent(bind):
            raise DataError(
                f"{subject}, so it would get a read-only copy, and could not save anything there",
                at=bind.at,
                hint=advice,
            )
        self._plan.warn(f"{bind.at.hide(subject)}, so it gets a read-only copy; {advice}")

    def _refuse_copy_over_data(self, bind: _Bind) -> None:
        """Raise DataError if the running service has data with files at a mount's target."""
        old = self._snapshot.running.get(bind.service)
        if not old:
            return
        old_source = mounts(old).get(bind.target, {}).get("Source")
        if old_source in self._data and self._snapshot.holders(old_source):
            raise DataError(
                f"service {bind.service} would get a read-only copy of {bind.source} in place "
                f"of its data in {old_source}",
                at=bind.at,
                hint=f"mount {old_source} again; or to leave that data behind, add :ro or "
                + _how_to_seed(bind),
            )

    def _why_not_sent(self, bind: _Bind, path: ProjectPath | None) -> str:
        """Return why a mount's files cannot be sent along, or ""."""
        is_new_service = bind.service not in self._snapshot.running
        if bind.is_writable and is_new_service and not self._all_nodes_answer:
            return "it may be data on a node that does not answer"
        if path is None:
            return "it is outside of the project"
        return path.error

    def _advice_for_writable_copy(self, bind: _Bind, path: ProjectPath) -> str:
        """Return how to say whether a writable mount is meant for reading, or as data."""
        other_paths = self._request.paths.keys() - {bind.source}
        has_inner_mounts = any(is_within(other, bind.source) for other in other_paths)
        if has_inner_mounts or path.relative == ".":  # It is the project's code, and no data.
            return "add :ro"
        return f"add :ro, or {_how_to_seed(bind)}"


def _may_be_written(bind: _Bind, path: ProjectPath) -> bool:
    """Return whether a mount may be data, unlike a single text file or a folder of settings."""
    for file in path.files:
        name = path.relative if path.kind == "file" else file.name
        if file.content.startswith(_SQLITE) or _DATA_FILE.fullmatch(name):
            return True
    return path.kind == "folder" and not _SETTINGS_FOLDER.fullmatch(bind.target)


def _join(node_path: str, outer: str, source: str) -> str:
    """Return where the nodes have a source, if they have its outer path at ``node_path``."""
    return node_path + source.rstrip("/").removeprefix(outer.rstrip("/"))


def _known_data(snapshot: StackSnapshot) -> set[str]:
    """Return the sources that are data according to homes, services and the record of usage.

    They need not exist: a developer's files must not replace data that is lost or out of reach.
    """
    data: set[str] = set()
    for home in snapshot.layout.records.values():
        data.update(home.data)
    for spec in snapshot.running.values():
        data.update(homes.data_of(spec, disposable=True))
    usage = snapshot.usage.get(snapshot.stack)
    if usage:
        data.update(usage.nodes)
    return data


def _bound_sources(snapshot: StackSnapshot) -> set[str]:
    """Return the paths that the services of any stack mount."""
    sources: set[str] = set()
    for spec in snapshot.layout.specs.values():
        sources.update(mount["Source"] for mount in binds(spec))
    return sources


def _ending(path: ProjectPath) -> str:
    """Return how a path of the project ends in every checkout, such as /data for ../data."""
    names = [part for part in path.relative.split("/") if part not in (".", "..")]
    return "".join(f"/{name}" for name in names)


def _seeded_targets(spec: ServiceSpec) -> list[str]:
    targets = [target.strip() for target in homes.setting(spec, SEED).split(",")]
    return [posixpath.normpath(target) for target in targets if target]


def _how_to_seed(bind: _Bind) -> str:
    return f"add the label `{SEED}: {bind.target}` if these files are the first contents of data"


def _hint_for_unsent(bind: _Bind, path: ProjectPath | None) -> str:
    if path is None:
        return "create the path on a node, or use a named volume or a path like ./data"
    if path.kind == "missing":
        return "create it in the project; it can be empty"
    return f"put the files into the image, or {_how_to_seed(bind)}"
