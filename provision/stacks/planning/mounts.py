"""Decide what each mounted path of a project is: data of the stack, or files to send along.

Files become configs and secrets, so they reach every node, and belong to releases and backups.
"""

from __future__ import annotations

import base64
import hashlib
import os
import posixpath
import re
from collections.abc import Iterator
from pathlib import PurePosixPath

from provision.access import homes
from provision.agent.cluster.data import STACK_FOLDERS
from provision.agent.cluster.survey.stored import may_hold_data
from provision.agent.docker.stack_parts import VERSION_LABEL
from provision.agent.docker.stack_specs import EARLIER_SOURCE, STACK_LABEL
from provision.compose.mistakes import Mistakes
from provision.compose.stack import Stack
from provision.errors import DataError, Location
from provision.stacks.planning.plan import Plan
from provision.stacks.request import ProjectPath, Request
from provision.stacks.specs import (
    Row,
    Spec,
    binds,
    container,
    file_targets,
    is_within,
    mounts,
    stack_folder,
)

SEED = "provision.seed"
"""The label that lists the targets of mounts whose files are the first contents of data."""

_FILE_NAME = re.compile(
    r".*\.(cfg|cnf|conf|crt|db|env|ini|js|json|key|pem|php|py|sh|sql|sqlite3?|toml|txt|xml|ya?ml)|(.*/)?[A-Z]\w+file"
)


class Mounts:
    """The mounted paths of one plan. It changes the stack that it gets.

    Attributes:
        seeds: the project's paths with the first contents of the stack's folders, by folder.
    """

    def __init__(self, plan: Plan, request: Request, stack: Stack) -> None:
        self._plan, self._snapshot, self._request, self._stack = plan, plan.snapshot, request, stack
        self._present = {path for own in plan.snapshot.paths.values() for path in own}
        self._is_certain = len(plan.snapshot.paths) >= len(dict(plan.snapshot.layout.entries))
        # A developer's files must not take the place of data that is lost or out of reach.
        self._data = {path for home in plan.snapshot.layout.records.values() for path in home.data}
        self._data |= {
            s
            for spec in plan.snapshot.running.values()
            for s in homes.data_of(spec, disposable=True)
        }
        if usage := plan.snapshot.usage.get(plan.snapshot.stack):
            self._data.update(usage.nodes)
        self._secrets: set[PurePosixPath] = set()
        self.seeds: dict[str, str] = {}

    def resolve(self) -> None:
        """Give each mount its path on the nodes, or its files. Raises DataError."""
        mistakes, paths = Mistakes(), self._request.paths
        uses = list(self._uses(mistakes))
        places: dict[str, str] = {}
        for find in (self._earlier_place, self._new_place):
            for spec, mount, at in uses:
                if mount["Source"] in paths.keys() - places.keys() and (place := find(spec, mount)):
                    places[mount["Source"]] = place
                    if place in self.seeds and place in self._present:
                        raise DataError(
                            f"service {spec['Name']} cannot get first contents in {place}, because "
                            "the stack already has data below that folder",
                            at=at,
                            hint=f"remove {SEED}, or move these files to a folder of their own",
                        )
        for spec, mount, at in uses:
            source = mount["Source"]
            outer = max((path for path in places if is_within(source, path)), key=len, default="")
            if source in places or (outer and source in paths and paths[source].is_empty):
                mount["Source"] = places[outer] + source.removeprefix(outer)
                if mount["Source"] != source:
                    mount.pop(EARLIER_SOURCE, None)
            elif self._snapshot.paths and not self._is_on_a_node(mount):
                with mistakes.collect():
                    self._send(spec, mount, at)
        mistakes.raise_all()
        self._warn_of_exposed()

    def _uses(self, mistakes: Mistakes) -> Iterator[tuple[Spec, Spec, Location]]:
        for spec, section in zip(
            self._stack.services, self._stack.sections.get("services", ()), strict=False
        ):
            entries = {entry.text("target"): entry.at for entry in section.entries("volumes")}
            yield from (
                (spec, m, entries[m["Target"]]) for m in binds(spec) if m["Target"] in entries
            )
            for target in _seeded(spec):
                with mistakes.collect():
                    if mounts(spec).get(target, {}).get("Source") not in self._request.paths:
                        raise DataError(
                            f"service {spec['Name']} has {target} in {SEED}, but mounts no path of "
                            "the project there",
                            at=section.at,
                            hint="name the path in the container, such as /data for ./files:/data",
                        )

    def _earlier_place(self, spec: Row, mount: Row) -> str:
        """Return where the stack already has a path of the project, from any checkout, or ""."""
        snapshot, source = self._snapshot, mount["Source"]
        path = self._request.paths[source]
        folder = stack_folder(snapshot.stack, path.relative)
        known = [
            old["Source"]
            for name in sorted(snapshot.running, key=lambda name: name != spec["Name"])
            for old in binds(snapshot.running[name])
            if name == spec["Name"] or old["Target"] == mount["Target"] or old["Source"] == folder
        ]
        if spec["Name"] not in snapshot.running and (
            home := snapshot.layout.records.get(spec["Name"])
        ):
            known += [
                s for s in home.data if home.node not in snapshot.copies or snapshot.holders(s)
            ]
        for place in known:
            if place == folder:
                return folder
            if place in (source, mount.get(EARLIER_SOURCE)):
                return ""
            if self._is_other_checkout(place, spec, mount):
                self._plan.say(
                    f"note: ./{path.relative} of stack {snapshot.stack} is {place} on its nodes"
                )
                return str(place)
        is_parent = any(s != folder and is_within(s, folder) for s in (*self._data, *self._present))
        return folder if folder in self._present and (folder in self._data or not is_parent) else ""

    def _is_other_checkout(self, place: str, spec: Row, mount: Row) -> bool:
        """Return whether a node's path is what a mount meant in another folder of the project."""
        paths = self._request.paths

        def tail(path: ProjectPath) -> str:
            return "".join(
                f"/{part}" for part in path.relative.split("/") if part not in (".", "..")
            )

        ending = tail(paths[mount["Source"]])
        best = max(
            (t for t in map(tail, paths.values()) if place.endswith(t)), key=len, default=None
        )
        is_named = any(m["Source"] == place for s in self._stack.services for m in binds(s))
        old = mounts(self._snapshot.running.get(spec["Name"], spec)).get(mount["Target"], {})
        if (
            is_within(place, STACK_FOLDERS)
            or is_named
            or best != ending
            or not may_hold_data(place)
        ):
            return False
        if old.get("Source") != place and not (ending and place in self._data):
            return False
        return place in self._data or mount["Source"] not in self._present

    def _new_place(self, spec: Row, mount: Row) -> str:
        """Return the folder for a path of the project that is new data, or ""."""
        path = self._request.paths[mount["Source"]]
        folder = stack_folder(self._snapshot.stack, path.relative)
        if not self._snapshot.paths or self._is_on_a_node(mount):
            return ""
        if posixpath.normpath(mount["Target"]) not in _seeded(spec):
            old = self._snapshot.running.get(spec["Name"])
            was_sent = (
                old
                and mounts(old).get(mount["Target"], {"Type": "tmpfs"})["Type"] == "tmpfs"
                and any(is_within(t, mount["Target"]) for t in file_targets(old))
            )
            is_lost_file = path.kind == "missing" and _FILE_NAME.fullmatch(path.relative)
            if mount.get("ReadOnly") or not path.is_empty or was_sent or is_lost_file:
                return folder if folder in self._data else ""
        if path.kind == "file" or not path.is_empty:
            self.seeds[folder] = mount["Source"]
        return folder

    def _is_on_a_node(self, mount: Row) -> bool:
        source, paths = mount["Source"], self._request.paths
        names = {source, mount.get(EARLIER_SOURCE) or source}
        mounted = {
            m["Source"] for spec in self._snapshot.layout.specs.values() for m in binds(spec)
        }
        if names & self._data or (
            names & mounted and (names & self._present or not self._is_certain)
        ):
            return True
        # A node's copy of ./data also creates the folders above it, without their files.
        inner = [p for p in self._present & paths.keys() if p != source and is_within(p, source)]
        if inner and source in paths:
            entries = {f"{source}/{name}" for name in paths[source].entries}
            own = {entry for entry in entries if not any(is_within(p, entry) for p in inner)}
            return not own or bool(own & self._present)
        return bool(names & self._present)

    def _send(self, spec: Spec, mount: Spec, at: Location) -> None:
        path, target = self._request.paths.get(mount["Source"]), posixpath.normpath(mount["Target"])
        old, is_writable = self._snapshot.running.get(spec["Name"]), not mount.get("ReadOnly")
        subject = f"service {spec['Name']} mounts {mount['Source']}, which no node has"
        seed = f"add the label `{SEED}: {target}` if these files are the first contents of data"
        data = mounts(old).get(target, {}).get("Source") if old else None
        if path and is_writable and data in self._data and self._snapshot.holders(data):
            raise DataError(
                f"service {spec['Name']} would get a read-only copy of {mount['Source']} in place "
                f"of its data in {data}",
                at=at,
                hint=f"mount {data} again; or to leave that data behind, add :ro or {seed}",
            )
        error = path.error if path else "it is outside of the project"
        if is_writable and not (self._is_certain or old):
            error = "it may be data on a node that does not answer"
        if path and not error:
            self._attach(spec, mount, path)
            if is_writable:
                # A folder around other mounts is the project's code, and no data.
                count = sum(is_within(other, mount["Source"]) for other in self._request.paths)
                way = "add :ro" if count > 1 or path.relative == "." else f"add :ro, or {seed}"
                self._plan.warn(f"{at.hide(subject)}, so it gets a read-only copy; {way}")
            return
        message = f"{subject}, and which cannot be sent: {error}"
        if self._is_certain and not self._request.options.detach and homes.replicas(spec) != 0:
            hint = f"put the files into the image, or {seed}"
            if not path:
                hint = "create the path on a node, or use a named volume or a path like ./data"
            elif path.kind == "missing":
                hint = "create it in the project; it can be empty"
            raise DataError(message, at=at, hint=hint)
        self._plan.warn(at.hide(message))

    def _attach(self, spec: Spec, mount: Spec, path: ProjectPath) -> None:
        """Replace a mount with its files."""
        stack, place = self._stack, posixpath.normpath(mount["Target"])
        container(spec)["Mounts"].remove(mount)
        inner = [t for t in (*mounts(spec), *file_targets(spec)) if is_within(t, place)]
        if (
            path.kind == "folder"
        ):  # It hides the image's files, and refuses writes that would get lost.
            container(spec)["Mounts"].append({"Type": "tmpfs", "Target": place, "ReadOnly": True})
        for file in path.files:
            target = PurePosixPath(place, file.name)
            if any(map(target.is_relative_to, inner)):
                continue
            if file.is_private:
                self._secrets.add(target)
            title, objects = (
                ("Secret", stack.secrets) if file.is_private else ("Config", stack.configs)
            )
            stored = _stored(stack.name, target, file.content)
            objects += [] if stored in objects else [stored]
            user, group = (0, 0) if file.mode & 0o004 else file.owner
            details = {
                "Name": str(target),
                "UID": str(user),
                "GID": str(group),
                "Mode": file.mode & 0o555,
            }
            container(spec).setdefault(f"{title}s", []).append(
                {f"{title}Name": stored["name"], "File": details}
            )

    def _warn_of_exposed(self) -> None:
        """Name the configs that hold any version of a file that is a secret."""
        stack = self._stack
        needed = {config["name"] for config in stack.configs}
        exposed = {
            spec["Name"]: str(target)
            for spec in (row["Spec"] for row in self._snapshot.objects.configs)
            for target in self._secrets
            if spec["Name"] not in needed
            and spec["Name"].startswith(_prefix(stack.name, target))
            and _stored(stack.name, target, base64.b64decode(spec.get("Data", "")))["name"]
            == spec["Name"]
        }
        if exposed:
            self._plan.warn(
                f"an earlier deployment has stored {', '.join(sorted(set(exposed.values())))} as "
                "readable configs; change the passwords in them, and after this deployment run "
                f"`provision deploy prune --keep 1 {stack.name}` and, for those that remain, "
                f"`provision docker config rm {' '.join(sorted(exposed))}`"
            )


def _seeded(spec: Row) -> list[str]:
    return [
        posixpath.normpath(t.strip()) for t in homes.setting(spec, SEED).split(",") if t.strip()
    ]


def _prefix(stack: str, target: PurePosixPath) -> str:
    return re.sub(r"[^A-Za-z0-9_.-]", "-", f"{stack}_{target.name}")[:53]


def _stored(stack: str, target: PurePosixPath, content: bytes) -> Spec:
    version = hashlib.sha256(os.fsencode(f"{stack}\0{target}\0") + content).hexdigest()[:10]
    body: Spec = {
        "Labels": {STACK_LABEL: stack, VERSION_LABEL: version},
        # A swarm refuses empty content, but not a template that gives none.
        "Data": base64.b64encode(content or b'{{""}}').decode(),
        **({} if content else {"Templating": {"Name": "golang"}}),
    }
    return {"name": f"{_prefix(stack, target)}-{version}", "body": body}
