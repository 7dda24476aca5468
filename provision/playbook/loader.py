"""Load playbooks, task files, and roles.

These functions raise only PlaybookError, which holds all errors of a load (see ``PlaybookErrors``).
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from provision.errors import DataError, Location, PlaybookError
from provision.located import load_yaml
from provision.playbook.catalog import Catalog
from provision.playbook.context import LoadState, ReadYaml, TaskListContext
from provision.playbook.errors import ErrorCollector
from provision.playbook.model import Node, Play, Playbook, Role, Settings
from provision.playbook.plays import read_playbook
from provision.playbook.roles import LoadedRole, RoleUse, import_role, read_role
from provision.playbook.tasks import read_task_file


class TaskList(list[Node]):
    """The tasks and blocks of a task file.

    Attributes:
        handlers: the handlers of roles that the file imports.
        roles: the roles that the file imports, with their dependencies.
    """

    handlers: Sequence[Node] = ()
    roles: Sequence[Role] = ()


def load_playbook(
    path: Path,
    catalog: Catalog,
    *,
    roles_path: Sequence[Path] = (),
    read: ReadYaml = load_yaml,
    errors: ErrorCollector | None = None,
    extra_vars: Mapping[str, Any] | None = None,
    deferred: list[PlaybookError] | None = None,
    replaced_roles: Mapping[str, Path] | None = None,
) -> Playbook:
    """Load a playbook with everything that it imports.

    Parameters:
        catalog: the modules and actions that the playbook can use.
        roles_path: folders of roles, which come after the playbook's own ``roles``.
        read: reads a YAML file, and decrypts it if the vault password is known.
        errors: collects errors instead of raising them. The result is then incomplete.
        extra_vars: the variables of the command line, which names of roles and imports can use.
        deferred: as for ``ErrorCollector``.
        replaced_roles: absolute paths of folders that replace the roles of these names.

    Raises:
        PlaybookError: the playbook has errors.
    """
    collector = errors or ErrorCollector(deferred)
    state = LoadState(
        catalog,
        path.parent,
        import_role,
        roles_path,
        read,
        collector,
        extra_vars or {},
        replaced_roles or {},
    )
    plays: list[Play] = []
    with _reporting_errors(state, path, raising=errors is None):
        plays = read_playbook(path, state, Settings())
    counts: Counter[tuple[Path, str]] = Counter()
    for play in plays:
        play.occurrence = counts[play.file, play.name]
        counts[play.file, play.name] += 1
    return Playbook(path=path, plays=tuple(plays))


def load_tasks(
    path: Path,
    catalog: Catalog,
    *,
    settings: Settings,
    role: Role | None,
    handlers: bool = False,
    base: Path | None = None,
    roles_path: Sequence[Path] = (),
    read: ReadYaml = load_yaml,
    errors: ErrorCollector | None = None,
    variables: Mapping[str, Any] | None = None,
    deferred: list[PlaybookError] | None = None,
    replaced_roles: Mapping[str, Path] | None = None,
) -> TaskList:
    """Load a task file for include_tasks. ``search.find_task_file`` returns its path.

    Parameters:
        settings: the settings that the tasks inherit: ``Task.apply`` of the include.
        role: the role of the including task.
        handlers: whether the tasks are handlers.
        base: the playbook's folder. The default is the folder of the file.
        variables: variables that names of roles and imports can use.
        catalog, roles_path, read, errors, deferred, replaced_roles: as for ``load_playbook``.

    Raises:
        PlaybookError: the file has errors.
    """
    collector = errors or ErrorCollector(deferred)
    state = LoadState(
        catalog,
        base or path.parent,
        import_role,
        roles_path,
        read,
        collector,
        variables or {},
        replaced_roles or {},
    )
    context = TaskListContext(file=path, settings=settings, role=role, handlers=handlers)
    tasks = TaskList()
    with _reporting_errors(state, path, raising=errors is None):
        tasks = TaskList(read_task_file(path, context, state, None))
    tasks.handlers, tasks.roles = tuple(state.handlers), tuple(state.roles)
    return tasks


def load_role(
    name: str,
    catalog: Catalog,
    *,
    at: Location,
    settings: Settings,
    base: Path,
    tasks_from: str = "main",
    vars_from: str = "main",
    defaults_from: str = "main",
    handlers_from: str = "main",
    within: Role | None = None,
    roles_path: Sequence[Path] = (),
    validate: bool = True,
    read: ReadYaml = load_yaml,
    variables: Mapping[str, Any] | None = None,
    deferred: list[PlaybookError] | None = None,
    replaced_roles: Mapping[str, Path] | None = None,
) -> LoadedRole:
    """Load a role with its dependencies for include_role.

    Parameters:
        at: the location of the include.
        settings: the settings that the tasks inherit: ``Task.apply`` of the include.
        base: the playbook's folder.
        within: the role of the including task.
        validate: whether to validate variables against the role's argument specs.
        variables: as for ``load_tasks``.
        catalog, roles_path, read, deferred, replaced_roles: as for ``load_playbook``.

    Raises:
        PlaybookError: the role does not exist or has errors.
    """
    state = LoadState(
        catalog,
        base,
        import_role,
        roles_path,
        read,
        ErrorCollector(deferred),
        variables or {},
        replaced_roles or {},
    )
    use = RoleUse(
        name=name,
        at=at,
        settings=settings,
        parents=(*within.parents, within) if within else (),
        includers=(*within.includers, within) if within else (),
        tasks_from=tasks_from,
        vars_from=vars_from,
        defaults_from=defaults_from,
        handlers_from=handlers_from,
        validate=validate,
    )
    with _reporting_errors(state, base):
        loaded = read_role(use, state)
        # Roles that the role imports belong to the same include.
        loaded.handlers[:0] = state.handlers
    return loaded


@contextmanager
def _reporting_errors(state: LoadState, path: Path, *, raising: bool = True) -> Iterator[None]:
    """Raise the errors of a load together, or only collect them."""
    try:
        yield
    except RecursionError:
        state.errors.add(PlaybookError("this is nested too deeply", at=Location(str(path))))
    except DataError as error:
        state.errors.add(error)
    if raising:
        state.errors.raise_errors()


__all__ = ["LoadedRole", "TaskList", "load_playbook", "load_role", "load_tasks"]
