"""Find the logins of plays before they run. The runner reports the mistakes in their files."""

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from provision.cluster.inventories.server_logins import Login, LoginReader
from provision.errors import ProvisionError
from provision.inventory import load_variables
from provision.inventory.rehearsal import Rehearsal
from provision.inventory.variable_files import read_yaml
from provision.playbook.search import find_vars_file
from provision.runner.connections.resolver import LOCAL_NAMES

_IMPORTS = ("import_playbook", "ansible.builtin.import_playbook", "ansible.legacy.import_playbook")
_SECTIONS = ("pre_tasks", "roles", "tasks", "post_tasks")
_ON_CONTROLLER = frozenset(
    {"add_host", "assert", "debug", "fail", "group_by", "include_vars", "local_action", "meta"}
    | {"pause", "set_fact"}
)
_PORT_VARIABLE = re.compile(r"(?i).*(ssh.*port|port.*ssh).*")


@dataclass(slots=True)
class HostsLogins:
    """The logins of the plays for one host.

    Parameters:
        logins: one per play, in their order. None stands for one that only the run can tell.
        ports: the values of variables such as ``ssh_port``, to which sshd may move.
    """

    logins: list[Login | None] = field(default_factory=list)
    ports: list[int] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class _Play:
    keywords: Mapping[str, Any]
    folder: Path
    variables: Mapping[str, Any]


def of_playbooks(
    reader: LoginReader, rehearsal: Rehearsal, playbooks: Sequence[Path]
) -> dict[str, HostsLogins]:
    """Return the logins by host, in the order in which plays first reach the hosts."""
    found: dict[str, HostsLogins] = {}
    plays = (play for path in playbooks for play in _plays(reader, path, {}, ()))
    for play in plays:
        if not _logs_in(play.keywords):
            continue
        for host in _hosts(reader, play):
            server = rehearsal.server_of(host)
            if server is None or server.absence:
                continue
            variables = _with_files(reader, play, host)
            own = found.setdefault(host, HostsLogins())
            own.logins.append(reader.of_host(server, host, play.keywords, variables))
            own.ports += _ports(reader.scope(host, variables))
    return found


def _plays(
    reader: LoginReader, path: Path, imported: Mapping[str, Any], parents: Sequence[Path]
) -> Iterator[_Play]:
    document = None
    if path.is_file() and path.resolve() not in parents:
        with suppress(ProvisionError):
            document = read_yaml(path, reader.inventory.vault)
    for entry in document if isinstance(document, list) else ():
        if not isinstance(entry, dict):
            continue
        own = entry["vars"] if isinstance(entry.get("vars"), dict) else {}
        name = next((entry[key] for key in _IMPORTS if key in entry), None)
        if name is None:
            yield _Play(entry, path.parent, {**own, **imported})
        elif file := _rendered(reader, name, "localhost", {**imported, **own}):
            files = (*parents, path.resolve())
            yield from _plays(reader, path.parent / str(file), {**imported, **own}, files)


def _rendered(reader: LoginReader, value: Any, host: str, variables: Mapping[str, Any]) -> Any:
    with suppress(ProvisionError):
        return reader.templar.render(value, reader.scope(host, variables))
    return None


def _logs_in(play: Mapping[str, Any]) -> bool:
    """Return False for a play that only works on the controller, such as one that checks input."""
    if play.get("connection") == "local":
        return False
    if play.get("gather_facts") not in (False, "no", "false"):
        return True
    sections = (play.get(section) for section in _SECTIONS)
    tasks = [task for tasks in sections if isinstance(tasks, list) for task in tasks]
    return not all(map(_is_on_controller, tasks))


def _is_on_controller(task: Any) -> bool:
    if not isinstance(task, dict):
        return False
    actions = {str(key).removeprefix("ansible.builtin.") for key in task}
    is_delegated = str(task.get("delegate_to")) in LOCAL_NAMES or task.get("connection") == "local"
    return is_delegated or not actions.isdisjoint(_ON_CONTROLLER)


def _hosts(reader: LoginReader, play: _Play) -> list[str]:
    pattern = _rendered(reader, play.keywords.get("hosts"), "localhost", play.variables)
    inventory, limit = reader.inventory, reader.options.limit
    with suppress(ProvisionError, TypeError, ValueError):
        hosts = [str(host.name) for host in inventory.match(pattern or [])]
        allowed = inventory.limit(limit, strict=False) if limit else hosts
        return [host for host in hosts if host in allowed]
    return []


def _with_files(reader: LoginReader, play: _Play, host: str) -> dict[str, Any]:
    """Return the variables of a play with those of its ``vars_files``."""
    variables, entries = dict(play.variables), play.keywords.get("vars_files") or []
    for entry in entries if isinstance(entries, list) else [entries]:
        names = _rendered(reader, entry if isinstance(entry, list) else [entry], host, variables)
        files = (find_vars_file(str(name), play.folder) for name in names or ())
        if file := next(filter(None, files), None):
            with suppress(ProvisionError):
                variables |= load_variables(file, reader.inventory.vault, may_be_list=True)
    return variables


def _ports(variables: Mapping[str, Any]) -> Iterator[int]:
    for name in filter(_PORT_VARIABLE.fullmatch, map(str, variables)):
        with suppress(ProvisionError, TypeError, ValueError):
            if 0 < (port := int(variables[name])) < 65536:
                yield port
