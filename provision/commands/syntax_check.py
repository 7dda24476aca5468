"""--syntax-check: find all mistakes in playbooks without connecting to a host.

This also checks the files and roles of ``include_tasks`` and ``include_role``, unless their names
contain templates. A run reads them only when it reaches these tasks.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from provision.errors import PlaybookError
from provision.located import location_of
from provision.playbook.catalog import Catalog
from provision.playbook.errors import ErrorCollector
from provision.playbook.expressions import is_template
from provision.playbook.loader import load_playbook, load_role, load_tasks
from provision.playbook.model import Node, Play, Role, Settings, Task, walk
from provision.playbook.search import find_task_file, find_vars_file, missing_vars_file
from provision.runner.actions.background import refuse_action

_ROLE_FILE_PARAMS = ("tasks_from", "vars_from", "defaults_from", "handlers_from")


@dataclass(slots=True)
class SyntaxCheck:
    """Check playbooks. Most parameters are the same as for ``load_playbook``.

    Parameters:
        strict: treat findings as errors.

    Attributes:
        errors: mistakes that ``ansible-playbook --syntax-check`` also reports.
        findings: all other mistakes. In a run, they appear when their task is reached.
    """

    catalog: Catalog
    roles_path: Sequence[Path]
    read: Callable[[Path], Any]
    extra_vars: Mapping[str, Any]
    strict: bool
    errors: ErrorCollector = field(init=False)
    findings: ErrorCollector = field(init=False)
    _checked: set[Any] = field(default_factory=set)
    _variables: Mapping[str, Any] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.errors = ErrorCollector(None if self.strict else [])
        self.findings = self.errors if self.strict else ErrorCollector()

    def check(self, paths: Iterable[Path]) -> list[PlaybookError]:
        """Check playbooks and return the findings.

        Raises:
            PlaybookError: contains all errors.
        """
        for path in paths:
            with self.errors.collect():
                playbook = load_playbook(
                    path,
                    self.catalog,
                    roles_path=self.roles_path,
                    read=self.read,
                    errors=self.errors,
                    extra_vars=self.extra_vars,
                )
                for play in playbook.plays:
                    self._variables = {**play.vars, **self.extra_vars}
                    base = play.file.parent
                    self._check_vars_files(play)
                    for nodes in play.sections:
                        self._check_nodes(nodes, base)
                    self._check_nodes(play.handlers, base, handlers=True)
        self.errors.raise_errors()
        return [*(self.errors.deferred or ()), *self.findings.errors]

    def _check_vars_files(self, play: Play) -> None:
        for entry in play.vars_files:
            names = entry if isinstance(entry, list) else [entry]
            folder = play.file.parent
            if names and not any(is_template(n) or find_vars_file(str(n), folder) for n in names):
                at = location_of(names[0]) or play.at
                self.findings.add(missing_vars_file([*map(str, names)], folder, at))

    def _check_nodes(self, nodes: Iterable[Node], base: Path, *, handlers: bool = False) -> None:
        for task in walk(nodes):
            with self.findings.collect():
                refuse_action(task)
                if not isinstance(task.args, dict) or any(map(is_template, task.args.values())):
                    continue
                if task.action == "include_tasks":
                    self._check_file(task, base, handlers)
                elif task.action == "include_role":
                    self._check_role(task, base)

    def _check_file(self, task: Task, base: Path, handlers: bool) -> None:
        try:
            path = find_task_file(
                str(task.args["file"]), file=task.file, role=task.role, base=base, at=task.at
            )
        except PlaybookError:
            if task.settings.when:  # The condition may prevent the include.
                return
            raise
        if not self._is_new(path.resolve(), task.role):
            return
        included_nodes = load_tasks(
            path,
            self.catalog,
            settings=_inherited_settings(task),
            role=task.role,
            handlers=handlers,
            base=base,
            roles_path=self.roles_path,
            read=self.read,
            errors=self.findings,
            variables=self._variables,
        )
        self._check_nodes(included_nodes, base, handlers=handlers)

    def _check_role(self, task: Task, base: Path) -> None:
        name = str(task.args.get("name") or task.args.get("role"))
        parts: dict[str, Any] = {
            part: str(task.args[part]) for part in _ROLE_FILE_PARAMS if task.args.get(part)
        }
        if not self._is_new(name, tuple(parts.items()), task.role):
            return
        try:
            role = load_role(
                name,
                self.catalog,
                at=task.at,
                settings=_inherited_settings(task),
                base=base,
                within=task.role,
                roles_path=self.roles_path,
                read=self.read,
                variables=self._variables,
                **parts,
            )
        except PlaybookError as error:
            if task.settings.when and error.at == task.at:  # The missing role may not be needed.
                return
            raise
        for part in role.in_order():
            self._check_nodes(part.nodes, base)
            self._check_nodes(part.handlers, base, handlers=True)

    def _is_new(self, *parts: Path | str | Role | tuple[Any, ...] | None) -> bool:
        """Return whether an include with this key has not been checked yet, and remember it."""
        key = tuple(part.path if isinstance(part, Role) else part for part in parts)
        is_new = key not in self._checked
        self._checked.add(key)
        return is_new


def _inherited_settings(task: Task) -> Settings:
    """Return the settings that included tasks inherit, including the condition."""
    return replace(task.apply or task.settings, when=task.settings.when)
