"""The state of a load, and the context of the tasks that are being read."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, NamedTuple

from provision.errors import DataError, Location, PlaybookError, TemplateError
from provision.installed_ansible import followed_version
from provision.located import LocatedDict, LocatedStr, load_yaml, location_of
from provision.playbook.catalog import Catalog
from provision.playbook.errors import ErrorCollector
from provision.playbook.expressions import check_condition, check_templates, is_template
from provision.playbook.model import Node, Role, Settings
from provision.playbook.search import find_vars_file
from provision.templating import Templar

ReadYaml = Callable[[Path], Any]
"""Reads a YAML file or raises DataError. The runner passes one that also decrypts vault files."""


class TaskListContext(NamedTuple):
    """The context in which a list of tasks is read.

    Parameters:
        file: the file that contains the tasks.
        settings: the settings that the tasks inherit.
        handlers: whether the tasks are handlers.
        in_block: whether the tasks are in a block.
        importing: the task files that import this one, outermost first.
    """

    file: Path
    settings: Settings
    role: Role | None = None
    handlers: bool = False
    in_block: bool = False
    importing: tuple[Path, ...] = ()


@dataclass(eq=False, repr=False)
class LoadState:
    """The state of one load, from its first file to its last.

    Parameters:
        base: the playbook's folder.
        import_role: the function ``roles.import_role``. Roles contain tasks, and tasks can import
            roles, so ``tasks.py`` gets it from here to avoid an import cycle.
        extra_vars: the variables of the command line.
        replaced_roles: folders that replace the roles of these names, wherever those are.
        play_vars, vars_files: the variables and variable files of the play that is being read.
        handlers: the handlers of imported roles.
        roles: the roles of the play so far, in order.
        reading: the roles that are being read, each with its task file, outermost first.
        role_keys: the keys of roles that run only once per play and are already part of it.
    """

    catalog: Catalog
    base: Path
    import_role: Callable[[LocatedDict, TaskListContext, LoadState, Location], list[Node]]
    roles_path: Sequence[Path] = ()
    read: ReadYaml = load_yaml
    errors: ErrorCollector = field(default_factory=ErrorCollector)
    extra_vars: Mapping[str, Any] = field(default_factory=dict)
    replaced_roles: Mapping[str, Path] = field(default_factory=dict)
    play_vars: Mapping[str, Any] = field(default_factory=dict)
    vars_files: Sequence[Any] = ()
    handlers: list[Node] = field(default_factory=list)
    roles: list[Role] = field(default_factory=list)
    reading: list[tuple[Path, str]] = field(default_factory=list)
    role_keys: list[Any] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.catalog.foreign.add(self.base)
        self.catalog.foreign.collections.add_playbook(self.base)

    def for_play(self) -> LoadState:
        """Return a copy for the next play, without roles and handlers."""
        return replace(self, handlers=[], roles=[], role_keys=[])

    def check_templates(self, name: str, value: Any, at: Location) -> None:
        """Check the templates in a value, and defer the first error."""
        with self.errors.defer():
            check_templates(name, value, at)

    def check_conditions(self, name: str, conditions: Iterable[Any], at: Location) -> None:
        """Check conditions, and defer the error of each."""
        for condition in conditions:
            with self.errors.defer():
                check_condition(name, condition, at)

    def name_variables(self) -> list[Mapping[str, Any]]:
        """Return the play's variables for ``render_name``, highest precedence first."""
        layers = [self.play_vars, playbook_variables(self.base)]
        for entry in self.vars_files:
            for name in entry if isinstance(entry, list) else [entry]:
                # The runner reports errors in these files when it needs them.
                with suppress(DataError):
                    name_layers = [self.extra_vars, *layers]
                    rendered = render_name("a file's name", name, name_layers, Location(""), "")
                    if path := find_vars_file(rendered, self.base):
                        variables = self.read_yaml(path)
                        layers.insert(0, variables if isinstance(variables, dict) else {})
                        break
        return layers

    def read_yaml(self, path: Path, at: Location | None = None) -> Any:
        """Return the document in a file.

        Parameters:
            at: the place that names the file.

        Raises:
            PlaybookError: the file cannot be read, or is encrypted and there is no password.
        """
        if not path.is_file() and at is not None:
            raise PlaybookError(f"there is no file {path}", at=at)
        try:
            data = self.read(path)
        except DataError as error:
            if isinstance(error, PlaybookError):
                raise
            raise PlaybookError(error.message, at=error.at, hint=error.hint) from None
        if isinstance(data, LocatedStr) and data.startswith("$ANSIBLE_VAULT;"):
            raise PlaybookError(
                "this file is encrypted with Ansible Vault",
                at=Location(str(path)),
                hint="use --vault-password-file FILE or --ask-vault-pass",
            )
        return data


def playbook_variables(folder: Path) -> dict[str, Any]:
    """Return the magic variables that are known before anything runs."""
    return {"playbook_dir": str(folder.absolute()), "ansible_version": followed_version()}


def render_name(
    description: str, value: Any, layers: Sequence[Mapping[str, Any]], at: Location, hint: str
) -> str:
    """Return the name of a role or an imported file, rendered if it is a template.

    The name is the same for all hosts, so the template cannot use variables of the inventory. It
    can use those of the command line, the play, its vars_files, and the role, blocks, and task
    around it.

    Parameters:
        description: the description of the name in error messages.
        layers: the variables, highest precedence first.
        hint: what to do if the name needs other variables.

    Raises:
        PlaybookError: the template cannot be rendered yet.
    """
    if not is_template(value):
        return str(value).strip()
    name = render_early(description, value, layers, at, hint)
    return checked_name(description, name, location_of(value) or at, hint)


def checked_name(description: str, name: Any, at: Location, hint: str) -> str:
    """Return the result of a template as a name. Raises PlaybookError if it is not text."""
    if not isinstance(name, str) or not name.strip():
        raise PlaybookError(f"{description} must be text, not {name!r}", at=at, hint=hint)
    return name.strip()


def render_early(
    description: str, value: Any, layers: Sequence[Mapping[str, Any]], at: Location, hint: str
) -> Any:
    """Render a template whose value is the same for all hosts. See ``render_name``."""
    variables: dict[str, Any] = {}
    for layer in reversed(layers):
        variables.update(layer)
    place = location_of(value) or at
    templar = Templar()
    try:
        return templar.render(value, templar.scope(variables, at=place), at=place)
    except TemplateError as error:
        raise PlaybookError(
            f"{description} is needed before anything runs, but {error.message}",
            at=place,
            hint=hint,
        ) from None
