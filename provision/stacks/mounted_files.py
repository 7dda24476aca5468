"""Send along the files of a project that its services mount, and that no node has.

They become configs and secrets, so they reach every node, and belong to releases and backups.
"""

from __future__ import annotations

import base64
import copy
import hashlib
import os
import posixpath
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from itertools import islice
from pathlib import Path
from typing import Any, NoReturn

from provision.access import homes
from provision.access.view import ClusterView, Node
from provision.agent.docker.stack_parts import VERSION_LABEL, stack_objects
from provision.agent.docker.stack_specs import EARLIER_SOURCE, STACK_LABEL
from provision.agent.engine_api import Engine
from provision.compose.confidential import Confidential
from provision.compose.long_form import PROJECT_KEY
from provision.compose.mistakes import Mistakes
from provision.compose.stack import Stack
from provision.errors import DataError, ProvisionError

MAX_FILES, MAX_FILE_KIB, MAX_KIB = 100, 500, 2048
"""The limits of one mount. Every manager keeps all configs in memory."""

_SKIPPED = (".provision", ".git", ".gitkeep", ".gitignore", ".keep", ".DS_Store", "__pycache__")
_HINT = "use a named volume for data, put other files into the image, or create the path on a node"

Spec = dict[str, Any]


def binds(spec: Mapping[str, Any]) -> list[Spec]:
    mounts = (spec["TaskTemplate"].get("ContainerSpec") or {}).get("Mounts") or ()
    return [mount for mount in mounts if mount["Type"] == "bind" and "{{" not in mount["Source"]]


def with_mounted_files(
    stack: Stack,
    view: ClusterView,
    swarm: homes.Homes,
    progress: Callable[[str], None],
    *,
    is_strict: bool,
) -> Stack:
    """Return the stack with configs and secrets in place of the mounts that no node has.

    Parameters:
        is_strict: a path that cannot be sent is an error, and not a warning.

    Raises:
        DataError: paths are missing.
    """
    stack = replace(
        stack,
        services=copy.deepcopy(stack.services),
        secrets=[*stack.secrets],
        configs=[*stack.configs],
    )
    copies = _existing(view, {p for s in stack.services for m in binds(s) for p in _paths(m)})
    is_certain, mistakes = len(copies) >= len(dict(swarm.entries)), Mistakes()
    present = {path for own in copies for path in own}
    # A developer's files must not take the place of data that is lost or out of reach.
    present.update(path for home in swarm.records.values() for path in home.data)
    if not is_certain:
        present.update(mount["Source"] for old in swarm.specs.values() for mount in binds(old))
    hidden: set[Path] = set()
    for spec, section in zip(stack.services, stack.sections["services"], strict=True):
        entries = {entry.text("target"): entry for entry in section.entries("volumes")}
        for mount in binds(spec) if copies else ():
            if present & _paths(mount) or mount["Target"] not in entries:
                continue
            entry, path = entries[mount["Target"]], Path(mount["Source"])
            subject = f"service {spec['Name']} mounts {path}, which no node has"
            try:
                if not (is_certain or mount.get("ReadOnly") or spec["Name"] in swarm.specs):
                    _refuse("it may be data on a node that does not answer")
                files = (
                    _read(path)
                    if entry.raw(PROJECT_KEY)
                    else _refuse("it is outside of the project")
                )
            except OSError as error:
                message = f"{subject}, and which cannot be sent: {error.strerror or error}"
                if is_strict and is_certain and homes.replicas(spec) != 0:
                    with mistakes.collect():
                        raise DataError(message, at=entry.at, hint=_HINT) from None
                else:
                    progress(f"warning: {entry.at.hide(message)}")
                continue
            hidden |= _attach(stack, spec, mount, files)
            if not mount.get("ReadOnly"):
                progress(
                    f"warning: {entry.at.hide(subject)}, so it gets a read-only copy; add :ro, "
                    "or use a named volume for data"
                )
    mistakes.raise_all()
    if exposed := _exposed(stack, hidden, swarm.engine) if hidden else {}:
        paths = stack.confidential.hide(", ".join(sorted(set(exposed.values()))))
        progress(
            f"warning: an earlier deployment has stored {paths} as readable configs; change the "
            "passwords in them, and after this deployment run "
            f"`provision deploy prune --keep 1 {stack.name}` and, for those that remain, "
            f"`provision docker config rm {' '.join(sorted(exposed))}`"
        )
    return stack


def _exposed(stack: Stack, targets: set[Path], engine: Engine) -> dict[str, str]:
    """Return the configs that hold any version of these files, each with its target."""
    specs = [row["Spec"] for row in stack_objects(engine, "configs", stack.name)]
    needed = {config["name"] for config in stack.configs}
    return {
        spec["Name"]: str(target)
        for spec in specs
        for target in targets
        if spec["Name"] not in needed
        and spec["Name"].startswith(_prefix(stack.name, target))
        and _stored(stack.name, target, base64.b64decode(spec.get("Data", "")))["name"]
        == spec["Name"]
    }


def _existing(view: ClusterView, paths: set[str]) -> list[set[str]]:
    """Return the paths that exist, for each node that answers."""
    answers = []

    def ask(node: Node) -> tuple[()]:
        with suppress(ProvisionError, TypeError):  # no sudo, or a malformed answer
            answers.append(paths & set(homes.on_node(view, node, "existing", sorted(paths))))
        return ()

    view.for_each(view.nodes, ask)
    return answers


def _paths(mount: Spec) -> set[str]:
    return {mount["Source"], mount.get(EARLIER_SOURCE) or mount["Source"]}


def _refuse(reason: object) -> NoReturn:
    raise reason if isinstance(reason, OSError) else OSError(reason)


def _walk(top: Path) -> Iterator[Path]:
    for folder, folders, names in os.walk(top, onerror=_refuse):
        folders[:] = [name for name in folders if name not in _SKIPPED]
        yield from (Path(folder, name) for name in folders if Path(folder, name).is_symlink())
        yield from (Path(folder, name) for name in names if name not in _SKIPPED)


def _read(top: Path) -> dict[Path, bytes]:
    """Return the content of a file, or of a folder's files. Raises OSError."""
    files = sorted(islice(_walk(top), MAX_FILES + 1)) if top.is_dir() else [top]
    sizes = [file.stat().st_size / 1024 for file in files]
    if not files:
        _refuse("it is empty, so it is probably meant for data")
    if len(files) > MAX_FILES or max(sizes) >= MAX_FILE_KIB or sum(sizes) > MAX_KIB:
        _refuse(
            f"the limits are {MAX_FILES} files, {MAX_FILE_KIB} KiB each and {MAX_KIB} KiB in all"
        )
    for file in files:
        if not (file.is_file() and file.resolve().is_relative_to(top.resolve())):
            _refuse(f"{file} is a link or a special file")
    return {file: file.read_bytes() for file in files}


def _is_env(path: Path) -> bool:
    return path.name.startswith(".env") or path.name.endswith(".env")


def _private(files: Mapping[Path, bytes], confidential: Confidential) -> set[Path]:
    """Return the files that must travel as secrets."""
    project = Path(confidential.folder).resolve()
    # Comparing contents also finds the links to a secret, and its copies.
    contents = set()
    for path in (
        *map(Path, confidential.files),
        *filter(_is_env, (*files, *project.glob("*.env*"))),
    ):
        with suppress(OSError, RuntimeError):  # The files of other profiles need not exist.
            file = path.expanduser()
            if file.is_file() and file.stat().st_size < MAX_FILE_KIB * 1024:
                contents.add(file.read_bytes())

    def is_enclosed(file: Path) -> bool:
        # The folders around the whole project, such as a home, say nothing about one of its files.
        folders = (*file.resolve().parents, *map(Path.resolve, file.parents))
        return any(not f.stat().st_mode & 0o001 for f in folders if not project.is_relative_to(f))

    return {
        file
        for file, content in files.items()
        if not file.stat().st_mode & 0o004
        or file.name.startswith(".env")
        or b"PRIVATE KEY" in content
        or (content.strip() and (content in contents or is_enclosed(file)))
    }


def _attach(stack: Stack, spec: Spec, mount: Spec, files: Mapping[Path, bytes]) -> set[Path]:
    """Replace a mount with its files, and return the targets of those that are secrets."""
    private, hidden = _private(files, stack.confidential), set()
    container, top = spec["TaskTemplate"]["ContainerSpec"], Path(mount["Source"])
    container["Mounts"].remove(mount)
    place = posixpath.normpath(mount["Target"])
    given = (*container.get("Configs", ()), *container.get("Secrets", ()))
    targets = [*(m["Target"] for m in container["Mounts"]), *(r["File"]["Name"] for r in given)]
    inner = [target for target in targets if Path(target).is_relative_to(place)]
    if top.is_dir():  # It hides the image's files, and refuses writes that would get lost.
        container["Mounts"].append({"Type": "tmpfs", "Target": place, "ReadOnly": True})
    for file, content in files.items():
        target, status = Path(place, file.relative_to(top)), file.stat()
        if any(map(target.is_relative_to, inner)):
            continue
        is_public = bool(status.st_mode & 0o004)
        if is_secret := file in private:
            hidden.add(target)
        title, objects = ("Secret", stack.secrets) if is_secret else ("Config", stack.configs)
        stored = _stored(stack.name, target, content)
        objects += [] if stored in objects else [stored]
        user, group = (0, 0) if is_public else (status.st_uid, status.st_gid)
        details = {
            "Name": str(target),
            "UID": str(user),
            "GID": str(group),
            "Mode": status.st_mode & 0o555,
        }
        container.setdefault(f"{title}s", []).append(
            {f"{title}Name": stored["name"], "File": details}
        )
    return hidden


def _prefix(stack: str, target: Path) -> str:
    return re.sub(r"[^A-Za-z0-9_.-]", "-", f"{stack}_{target.name}")[:53]


def _stored(stack: str, target: Path, content: bytes) -> Spec:
    version = hashlib.sha256(os.fsencode(f"{stack}\0{target}\0") + content).hexdigest()[:10]
    body: Spec = {
        "Labels": {STACK_LABEL: stack, VERSION_LABEL: version},
        # A swarm refuses empty content, but not a template that gives none.
        "Data": base64.b64encode(content or b'{{""}}').decode(),
        **({} if content else {"Templating": {"Name": "golang"}}),
    }
    return {"name": f"{_prefix(stack, target)}-{version}", "body": body}
