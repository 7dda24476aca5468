"""Turn mounted files of a project into configs and secrets.

These reach every node, and belong to releases and backups.
"""

import base64
import hashlib
import os
import posixpath
import re
import stat
from pathlib import PurePosixPath
from typing import Any

from provision import grouping
from provision.agent.docker.stack_parts import VERSION_LABEL
from provision.agent.docker.stack_specs import STACK_LABEL
from provision.compose.stack import Stack
from provision.docker_types import (
    FileTarget,
    MountSpec,
    Row,
    ServiceSpec,
    configs_of,
    container,
    mount_list,
    secrets_of,
)
from provision.stacks.planning.plan import StackPlan
from provision.stacks.request import ProjectFile, ProjectPath
from provision.stacks.specs import file_targets, is_within, mounts

_READ_AND_EXECUTE = 0o555
_MAX_PREFIX = 53
"""With a hyphen and a version of 10 digits, a name has the 64 characters that a swarm allows."""


class SentFiles:
    """The files that one plan sends along. It changes the stack that it gets."""

    def __init__(self, plan: StackPlan, stack: Stack) -> None:
        self._plan = plan
        self._stack = stack
        self._private_targets: set[PurePosixPath] = set()
        self._ignored_configs: set[str] = set()

    def replace_mount(self, spec: ServiceSpec, mount: MountSpec, path: ProjectPath) -> None:
        """Replace a service's mount with the files of a project's path."""
        mount_target = posixpath.normpath(mount["Target"])
        service_mounts = mount_list(spec)
        service_mounts.remove(mount)
        other_targets = [*mounts(spec), *file_targets(spec)]
        inner_targets = [other for other in other_targets if is_within(other, mount_target)]
        if path.kind == "folder":
            # This hides the image's files, and refuses writes that would get lost.
            service_mounts.append({"Type": "tmpfs", "Target": mount_target, "ReadOnly": True})
        for file in path.files:
            target = PurePosixPath(mount_target, file.name)
            is_covered = any(target.is_relative_to(inner) for inner in inner_targets)
            if not is_covered:
                self._add_file(spec, target, file)

    def _add_file(self, spec: ServiceSpec, target: PurePosixPath, file: ProjectFile) -> None:
        """Give a service a private file as a secret, and any other one as a config."""
        declaration = _declaration(self._stack.name, target, file.content)
        name, settings = declaration["name"], _file_settings(target, file)
        if self._is_secret(spec["Name"], target, file, name):
            self._private_targets.add(target)
            container(spec)["Secrets"] = [*secrets_of(spec), {"SecretName": name, "File": settings}]
            declared = self._stack.secrets
        else:
            container(spec)["Configs"] = [*configs_of(spec), {"ConfigName": name, "File": settings}]
            declared = self._stack.configs
        if declaration not in declared:
            declared.append(declaration)

    def _is_secret(self, service: str, target: PurePosixPath, file: ProjectFile, name: str) -> bool:
        """Return whether a file travels as a secret. Git alone replaces no running task."""
        if file.is_private:
            return True
        old = self._plan.snapshot.running.get(service)
        running = container(old) if old else {}
        if any(row["SecretName"] == name for row in running.get("Secrets") or ()):
            return True
        is_config = any(row["ConfigName"] == name for row in running.get("Configs") or ())
        if file.is_ignored and is_config:
            self._ignored_configs.add(str(target))
        return file.is_ignored and not is_config

    def warn_of_exposed_secrets(self) -> None:
        """Name the configs that hold any version of a file that is now a secret, or should be."""
        if self._ignored_configs:
            self._plan.warn(
                f"an earlier deployment has stored {grouping.names(sorted(self._ignored_configs))} "
                "as readable configs, although git ignores these files; change any passwords in "
                "them, and the new content is sent as secrets"
            )
        stack = self._stack
        needed = {config["name"] for config in stack.configs}
        exposed = {}  # The file's target, by the config's name.
        for row in self._plan.snapshot.objects.configs:
            config = row["Spec"]
            if config["Name"] in needed:
                continue
            for target in self._private_targets:
                if _is_copy_of(config, stack.name, target):
                    exposed[config["Name"]] = str(target)
        if exposed:
            targets = sorted(set(exposed.values()))
            self._plan.warn(
                f"an earlier deployment has stored {', '.join(targets)} as "
                "readable configs; change the passwords in them, and after this deployment run "
                f"`provision deploy prune --keep 1 {stack.name}` and, for those that remain, "
                f"`provision docker config rm {' '.join(sorted(exposed))}`"
            )


def _file_settings(target: PurePosixPath, file: ProjectFile) -> FileTarget:
    """Return a file's path, owner and mode in the container. Root owns what everybody can read."""
    is_public = file.mode & stat.S_IROTH
    user, group = (0, 0) if is_public else file.owner
    return {
        "Name": str(target),
        "UID": str(user),
        "GID": str(group),
        "Mode": file.mode & _READ_AND_EXECUTE,
    }


def _is_copy_of(config: Row, stack: str, target: PurePosixPath) -> bool:
    """Return whether a config has the name that its content would get as a stack's file."""
    if not config["Name"].startswith(_name_prefix(stack, target)):
        return False
    content = base64.b64decode(config.get("Data", ""))
    return bool(_declaration(stack, target, content)["name"] == config["Name"])


def _name_prefix(stack: str, target: PurePosixPath) -> str:
    return re.sub(r"[^A-Za-z0-9_.-]", "-", f"{stack}_{target.name}")[:_MAX_PREFIX]


def _declaration(stack: str, target: PurePosixPath, content: bytes) -> dict[str, Any]:
    """Return the config or secret for a file. Its name changes with its target and its content."""
    version = hashlib.sha256(os.fsencode(f"{stack}\0{target}\0") + content).hexdigest()[:10]
    body: dict[str, Any] = {"Labels": {STACK_LABEL: stack, VERSION_LABEL: version}}
    if content:
        body["Data"] = base64.b64encode(content).decode()
    else:  # A swarm refuses empty content, but not a template that gives none.
        body["Data"] = base64.b64encode(b'{{""}}').decode()
        body["Templating"] = {"Name": "golang"}
    return {"name": f"{_name_prefix(stack, target)}-{version}", "body": body}
