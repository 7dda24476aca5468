"""The objects that represent a playbook, each with its location.

Values can be templates, because nothing is rendered yet. Inheritance is already resolved: the
``settings`` of a task include those of the play, role, and blocks around it.
"""

import itertools
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

from provision.errors import Location, PlaybookError

task_ids = itertools.count(1)


@dataclass(frozen=True, slots=True, kw_only=True)
class Settings:
    """Keywords that tasks inherit from plays, roles, and blocks. None means "not set".

    A template that renders to ``omit`` gives the value of the level around it. It gives OMIT only
    if no level sets the keyword, or in ``delegate_to``.

    Parameters:
        vars: one mapping for each level that sets variables, outermost first.
        when, environment: the entries of all levels, outermost first.
        module_defaults: the entries of all levels, with module names as in ``Task.action``.
        tags: the tags of all levels.
        notify: names of handlers, or one template.
        keyword_errors: errors in keywords. A task that has any fails when a host reaches it.
    """

    vars: tuple[dict[str, Any], ...] = ()
    when: tuple[Any, ...] = ()
    tags: tuple[str, ...] = ()
    environment: tuple[Any, ...] = ()
    module_defaults: tuple[Any, ...] = ()
    keyword_errors: tuple[PlaybookError, ...] = ()
    become: Any = None
    become_user: Any = None
    become_method: Any = None
    become_exe: Any = None
    become_flags: Any = None
    connection: Any = None
    remote_user: Any = None
    port: Any = None
    no_log: Any = None
    ignore_errors: Any = None
    ignore_unreachable: Any = None
    any_errors_fatal: Any = None
    run_once: Any = None
    check_mode: Any = None
    diff: Any = None
    throttle: Any = None
    timeout: Any = None
    collections: tuple[str, ...] | None = None
    notify: Sequence[Any] | None = None
    delegate_to: Any = None
    delegate_facts: Any = None


class Loop(NamedTuple):
    """``loop:`` or ``with_X:`` with its ``loop_control``.

    Parameters:
        items: a list or a template that returns one.
        lookup: the X in ``with_X``; None for ``loop``.
        extended: whether to set the variable ``ansible_loop``.
        extended_allitems: whether ``ansible_loop`` contains all items.
        break_when: conditions. The loop ends after an item for which all of them are true.
    """

    items: Any
    lookup: str | None = None
    loop_var: str = "item"
    index_var: str | None = None
    label: Any = None
    pause: Any = None
    extended: Any = False
    extended_allitems: Any = True
    break_when: Sequence[Any] = ()


@dataclass(kw_only=True, eq=False, repr=False)
class Role:
    """One use of a role in a play. The play's sections contain its tasks.

    Parameters:
        vars: the variables of vars/main.yml.
        entry_vars: the ``vars`` of the role's entry in ``roles:``, for its own tasks only.
        params: the other variables of that entry.
        parents: the roles that depend on this one or include it, outermost first.
        includers: the parents that include or import this role.
        dependencies: all roles that this one depends on, in the order in which they run.
        number: an ID shared by identical uses of a role in a play. A host runs only one of them.
            None if the role can run several times.
        repeated: whether an identical use comes earlier in the play.
        public: whether tasks outside of the role see its variables. None leaves it to the setting
            private_role_vars.
        collection: the name of the collection that contains the role.
    """

    name: str
    path: Path
    at: Location
    defaults: dict[str, Any] = field(default_factory=dict)
    vars: dict[str, Any] = field(default_factory=dict)
    entry_vars: dict[str, Any] = field(default_factory=dict)
    params: dict[str, Any] = field(default_factory=dict)
    parents: tuple[Role, ...] = ()
    includers: tuple[Role, ...] = ()
    dependencies: tuple[Role, ...] = ()
    number: int | None = None
    repeated: bool = False
    public: bool | None = None
    collection: str | None = None


@dataclass(kw_only=True, eq=False, repr=False)
class Task:
    """A task or handler.

    Parameters:
        name: the name as written, which can be a template; "" if there is none.
        action: the short name of one of provision's modules or actions, or the full name of
            another module.
        module: the action's name as written.
        args: the arguments as written. Text without a key is under the Spec's ``free_form``.
            For ``args: "{{ mapping }}"`` this is the template.
        register, projections: the keyword ``register`` if it is a name, and if it is a mapping
            from names to expressions.
        changed_when, failed_when, until: conditions that must all be true; None if not set.
        file: the task file or playbook that contains the task, for relative paths.
        apply: the settings that included tasks inherit: those around the include, its ``vars``,
            and its ``apply``. None if the task is not an include.
        own_vars: the task's own ``vars``, which ``settings`` also contain.
        read_as: if ``action`` is a template, a function that rereads the task with the rendered
            module name.
        id: a number that is unique in this process.
    """

    at: Location
    name: str
    action: str
    args: Any
    settings: Settings
    file: Path
    role: Role | None = None
    loop: Loop | None = None
    register: str | None = None
    projections: dict[str, Any] = field(default_factory=dict)
    until: Sequence[Any] | None = None
    retries: Any = None
    delay: Any = None
    changed_when: Sequence[Any] | None = None
    failed_when: Sequence[Any] | None = None
    notify: Sequence[Any] = ()
    listen: Sequence[Any] = ()
    async_: Any = None
    poll: Any = None
    apply: Settings | None = None
    own_vars: dict[str, Any] = field(default_factory=dict)
    module: str = ""
    read_as: Callable[[str], Task] | None = None
    id: int = field(default_factory=lambda: next(task_ids))

    @property
    def registered_names(self) -> list[str]:
        """Return the variables that ``register`` sets."""
        return [self.register] if self.register else list(self.projections)

    @property
    def title(self) -> str:
        """Return the task's name, or else the name of its module as written."""
        if self.name:
            return self.name
        module = self.module or self.action
        role = self.args.get("name") if isinstance(self.args, dict) else None
        return f"{module} : {role}" if self.action == "include_role" and role else module


@dataclass(kw_only=True, eq=False, repr=False)
class Block:
    """A block of tasks, with the tasks for ``rescue`` and ``always``."""

    at: Location
    name: str
    settings: Settings
    block: Sequence[Task | Block]
    rescue: Sequence[Task | Block] = ()
    always: Sequence[Task | Block] = ()
    role: Role | None = None


Node = Task | Block


def walk(nodes: Iterable[Node]) -> Iterator[Task]:
    """Yield all tasks, including those in blocks, in the order of the file."""
    for node in nodes:
        if isinstance(node, Block):
            for part in (node.block, node.rescue, node.always):
                yield from walk(part)
        else:
            yield node


@dataclass(kw_only=True, eq=False, repr=False)
class Play:
    """A play.

    Parameters:
        vars: the play's ``vars``. They are not in ``settings``, because their precedence differs.
        sections: pre_tasks, roles, tasks, and post_tasks. Notified handlers run after the first,
            third, and last section.
        roles: all roles of the play in order, including dependencies and imported roles.
        role_keys: the keys of roles that run only once per play (see ``roles.LoadedRole``).
        handlers: the handlers of ``roles:``, then the play's own, then those of imported roles.
        validation: the task of ``validate_argspec``, which runs after the facts are gathered.
        occurrence: how many earlier plays of the playbook have the same file and name.
    """

    at: Location
    file: Path
    name: str
    occurrence: int = 0
    hosts: Any
    settings: Settings
    sections: Sequence[Sequence[Node]]
    handlers: Sequence[Node] = ()
    roles: Sequence[Role] = ()
    role_keys: Sequence[Any] = ()
    vars: dict[str, Any] = field(default_factory=dict)
    vars_files: Sequence[Any] = ()
    vars_prompt: Sequence[Any] = ()
    gather_facts: Any = None
    gather_subset: Any = None
    gather_timeout: Any = None
    fact_path: Any = None
    serial: Sequence[Any] = ()
    strategy: str | None = None
    order: str = "inventory"
    max_fail_percentage: Any = None
    force_handlers: Any = None
    validation: Task | None = None


@dataclass(kw_only=True, eq=False, repr=False)
class Playbook:
    """The plays of a file, including those of imported playbooks."""

    path: Path
    plays: Sequence[Play]
