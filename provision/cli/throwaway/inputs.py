"""Find the playbook and the tests of `provision test`, and declare its cluster."""

from __future__ import annotations

import json
import re
import secrets
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from provision.cluster.project_file import FILE, ProjectFile
from provision.cluster.request import DEFAULT_NODES
from provision.errors import UsageError
from provision.machines.releases import release
from provision.machines.store import ClusterStore

_ADDRESS_VARIABLES = ("ansible_host", "ansible_ssh_host", "ansible_connection")
_OTHER_SERVERS = ("consul_statsd_address", "docker_cluster_store", *_ADDRESS_VARIABLES)
_JOIN_KEYS = ("retry_join", "retry_join_wan", "start_join", "start_join_wan", "primary_gateways")
_ENGINE_OPTIONS = ("engine", "engine-certificates")


def require_subject(subject: Path) -> None:
    """Raise UsageError unless a path is a file or the folder of a role."""
    hint = "name a playbook, such as site.yml, or a role's folder, such as roles/web"
    if not subject.exists():
        raise UsageError(f"there is no playbook or role {subject}", hint=hint)
    entries = (path for part in ("tasks", "meta") for path in (subject / part).glob("main*"))
    if subject.is_dir() and not any(entries):
        raise UsageError(f"{subject} is not a role, because it has no tasks/main.yml", hint=hint)


def playbook_for(subject: Path, scratch: Path) -> Path:
    """Return the playbook to run. For a role, write one that applies it to all nodes."""
    if not subject.is_dir():
        return subject
    role = subject.resolve()
    play = {"name": role.name, "hosts": "all", "become": True, "roles": [{"role": str(role)}]}
    playbook = scratch / "role.yml"
    playbook.write_text(json.dumps([play], ensure_ascii=False), encoding="utf-8")
    return playbook


def find_tests(subject: Path, given: Sequence[Path]) -> list[Path]:
    """Return the given tests, or else the folder tests/ of the role or the project.

    Raises:
        UsageError: a given path contains no tests.
    """
    for path in given:
        if not (path.is_file() or _has_tests(path)):
            raise UsageError(
                f"there are no tests in {path}",
                hint="name a Python file, or a folder with files such as test_web.py",
            )
    parents = [subject] if subject.is_dir() else [subject.parent, Path()]
    return list(given) or [path / "tests" for path in parents if _has_tests(path / "tests")][:1]


def _has_tests(folder: Path) -> bool:
    return any(folder.rglob("test_*.py")) or any(folder.rglob("*_test.py"))


def require_groups(groups: Sequence[str]) -> None:
    """Raise UsageError for a name that an inventory cannot give to a group of nodes."""
    for group in groups:
        if not re.fullmatch(r"\w[\w-]*", group) or group in ("all", "ungrouped"):
            raise UsageError(
                f"--group cannot be {group!r}",
                hint="name one group of the playbook's `hosts`, such as web; repeat it for more",
            )


def refuse_addresses(variables: Mapping[str, Any]) -> None:
    """Raise UsageError for extra variables that would send the tasks to another machine."""
    for name in _ADDRESS_VARIABLES:
        if name in variables:
            raise UsageError(
                f"-e {name} would run the playbook outside of the throwaway cluster",
                hint="omit it, or use `provision play` for existing servers",
            )


def unused_name(workspace: Path) -> str:
    """Return a name for a new cluster. It is random, so that tests can run at the same time."""
    while True:
        name = f"test-{secrets.token_hex(5)}"
        if not ClusterStore(workspace, name).directory.exists():
            return name


def declare(
    file: ProjectFile, name: str, nodes: int | None, releases: Sequence[str]
) -> tuple[ProjectFile, list[str]]:
    """Return the declaration of the throwaway cluster, and notes about what it omits.

    It has the settings of provision.yaml, except those that refer to existing machines or networks.

    Raises:
        UsageError: a release is unknown, or there are fewer nodes than releases.
    """
    shape, variables = dict(file.shape), dict(file.variables)
    omitted = ["servers"] if file.servers else []
    omitted += ["subnet"] if shape.pop("subnet", None) else []
    omitted += [key for key in _OTHER_SERVERS if variables.pop(key, None)]
    if isinstance(config := variables.get("consul_extra_config"), Mapping):
        omitted += [key for key in _JOIN_KEYS if key in config]
        variables["consul_extra_config"] = {k: v for k, v in config.items() if k not in _JOIN_KEYS}
    is_static = file.driver == "static" or (bool(file.servers) and file.driver is None)
    options = {} if is_static else dict(file.driver_options)
    omitted += [key for key in _ENGINE_OPTIONS if options.pop(key, None)]

    codenames = [release(text) for text in releases]
    if nodes is None:
        nodes = len(codenames) if len(codenames) > 1 else shape.get("nodes") or DEFAULT_NODES
    if nodes < len(codenames):
        raise UsageError(
            f"--nodes {nodes} is too few for {len(codenames)} releases",
            hint="omit --nodes to get one node per release",
        )
    shape["nodes"] = nodes
    if shape.get("managers", 0) > nodes:
        del shape["managers"]
    if codenames:
        shape.pop("image", None)
        shape["release"] = codenames[0]
    declaration = replace(
        file,
        name=name,
        shape=shape,
        servers=(),
        driver=None if is_static else file.driver,
        driver_options=options,
        variables=variables,
    )
    return declaration, [f"the test does not use `{key}` of {FILE}" for key in omitted]
