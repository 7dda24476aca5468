"""A play in progress: its hosts, their variables, and which task each of them runs next."""

import functools
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from provision.agent.spec import Spec
from provision.errors import TemplateError
from provision.playbook.model import Node, Play, Role, Task, task_ids
from provision.runner.events import Traced
from provision.runner.handlers.definitions import Handlers
from provision.runner.handlers.pending import play_key
from provision.runner.keywords import as_bool
from provision.runner.play import tags
from provision.runner.play.cursor import Cursor, Extras
from provision.runner.play.hosts import matching_hosts
from provision.runner.state import RunState
from provision.runner.variables import implied, magic
from provision.runner.variables.layers import Layers
from provision.runner.variables.vars_files import VarsFiles
from provision.templating import Scope, is_template


class Arguments(NamedTuple):
    """The rendered arguments of a task.

    Parameters:
        spec: The module that takes them: the task's, or Ansible's if only that one supports them.
        validated: The arguments for that module, with canonical names and default values.
        given: The arguments as the task gives them.
    """

    spec: Spec
    validated: Mapping[str, Any]
    given: Mapping[str, Any]


class PlayState:
    """A play in progress.

    Attributes:
        hosts: All hosts of the play. As in Ansible, ``order`` does not apply to this list.
        batch: The hosts of the current batch, including those that failed.
        batch_size: How many hosts the batch has, including those that failed in earlier plays.
        cursors: The position of each host of the batch.
        gather_facts: The task that gathers facts, if the play has one.
        ended: The play runs no more tasks (``meta: end_play``).
        ends_run: The run ends after this play.
        constant_args: The validated arguments of tasks without templates.
    """

    def __init__(self, run: RunState, play: Play, hosts: Sequence[str]) -> None:
        self.run = run
        self.play = play
        is_reordered = play.order not in (None, "inventory")
        self.hosts = matching_hosts(run, play) if is_reordered else list(hosts)
        self._host_names = set(hosts)
        self.batch: list[str] = []
        self.batch_size = 0
        self.cursors: dict[str, Cursor] = {}
        self.ended = False
        self.ends_run = False
        self.start_at: int | None = None
        self.directory = play.file.absolute().parent
        self.constant_args: dict[Task, Arguments] = {}
        gathers = play.gather_facts
        gathers = run.options.gather_facts if gathers is None else as_bool(gathers)
        self.gather_facts = _gather_facts_task(play) if gathers else None
        self.handlers = Handlers(play.handlers, self._handler_name)
        self.vars_files = VarsFiles(
            play, self.directory, run.templar, self.scope, run.warn_unless_strict
        )
        # The lists in `magic` stay the same objects, so that scopes see changes.
        self._active: list[str] = run.as_seen(self.hosts)
        self._active_batch: list[str] = []
        self.magic: dict[str, Any] = {
            "ansible_play_name": play.name,
            "ansible_play_hosts_all": self.hosts,
            "ansible_play_hosts": self._active,
            "play_hosts": self._active_batch,
            "ansible_play_batch": self._active_batch,
            "playbook_dir": str(self.directory),
            **magic.role_name_variables(play.roles),
        }
        host_lists = {
            "ansible_current_hosts": lambda: list(self._active),
            "ansible_failed_hosts": lambda: [host for host in self.hosts if host in run.failed],
        }
        self._implied = partial(implied.value_of, implied.defaults_of(run.options), host_lists)
        self._ids_by_title: dict[int, dict[str, int]] = {}
        self._event_ids: dict[tuple[str, int], int] = {}
        self._before_start: set[str] = set()
        self._selected: dict[int, bool] = {}
        self._search: dict[Any, tuple[Path, ...]] = {}
        private = run.options.private_role_vars
        self._roles: list[Role] = [
            role for role in play.roles if (not private if role.public is None else role.public)
        ]
        self._named_roles: list[Role] = list(play.roles)
        self._role_layers: dict[int, tuple[Any, ...]] = {}
        self._exported_layers: tuple[tuple[Any, ...], tuple[Any, ...]] | None = None
        self._roles_run: dict[tuple[str, int], Role] = {}
        self._role_keys: dict[str, list[Any]] = {}

    # variables

    def layers(self, host: str, task: Task | None = None, extras: Extras = ()) -> Layers:
        """Return a host's variables as written, highest precedence first.

        https://docs.ansible.com/ansible/latest/playbook_guide/playbooks_variables.html
        """
        run = self.run
        collected = run.collected(host)
        exported_vars, exported_defaults = self._exported_role_layers()
        task_vars: tuple[Any, ...] = ()
        role_params: tuple[Any, ...] = ()
        role_vars: tuple[Any, ...] = ()
        role_defaults: tuple[Any, ...] = ()
        role_magic: Mapping[str, Any] = {}
        connection: dict[str, Any] = {}
        if task is not None:
            task_vars = task.settings.vars[::-1]
            connection = magic.connection_defaults(
                host,
                task.settings,
                run.options,
                run.inventory_variables(host),
                implicit=run.is_implicit(host),
            )
            connection["ansible_search_path"] = list(map(str, self.search(task)))
            if task.role is not None:
                role_magic, role_params, role_vars, role_defaults = self._layers_of(task.role)
        return Layers(
            role_magic,
            run.host_magic(host),
            self.magic,
            run.magic,
            run.extra_vars,
            *extras,
            *role_params,
            collected.assigned,
            collected.included,
            *task_vars,
            *role_vars,
            *exported_vars,
            *self.vars_files.of(host),
            self.play.vars,
            collected.injected,
            run.inventory_variables(host),
            *role_defaults,
            *exported_defaults,
            collected.unprefixed,
            connection,
            merges=run.inventory.merges,
        )

    def scope(self, host: str, task: Task | None = None, extras: Extras = ()) -> Scope:
        """Return a host's variables, rendered on use."""
        return self.scope_of(self.layers(host, task, extras), task)

    def scope_of(self, layers: Layers, task: Task | None) -> Scope:
        """Return variables as a task sees them, rendered on use."""
        templar, search = self.run.templar, self.search(task)
        if task is None:
            return templar.scope(layers, search=search, at=self.play.at)
        implied = partial(self._implied, task)
        return templar.scope(layers, search=search, at=task.at, implied=implied, action=task.action)

    def search(self, task: Task | None) -> tuple[Path, ...]:
        """Return the folders that contain a task's files, nearest first."""
        key = (task.role, task.file) if task is not None else None
        search = self._search.get(key)
        if search is None:
            folders: list[Path] = []
            if task is not None:
                for role in (task.role, *(task.role.parents if task.role else ())):
                    if role is not None:
                        folders += [role.path, role.path / "tasks"]
                folders.append(task.file.absolute().parent)
            folders.append(self.directory)
            search = self._search[key] = tuple(dict.fromkeys(folders))
        return search

    # roles

    def _layers_of(self, role: Role) -> tuple[Any, ...]:
        """Return the layers that only a role's tasks see: magic, parameters, vars and defaults."""
        layers = self._role_layers.get(id(role))
        if layers is None:
            chain = (role, *reversed(role.parents))
            dependencies = role.dependencies[::-1]
            layers = self._role_layers[id(role)] = (
                magic.role_variables(role),
                tuple(r.params for r in chain if r.params),
                (
                    *(role.entry_vars, role.vars),
                    *(r.vars for r in dependencies),
                    *(layer for r in chain[1:] for layer in (r.vars, r.entry_vars)),
                ),
                tuple(r.defaults for r in (*chain, *dependencies) if r.defaults),
            )
        return layers

    def _exported_role_layers(self) -> tuple[tuple[Any, ...], tuple[Any, ...]]:
        """Return the role vars and defaults that are visible to all tasks of the play."""
        if self._exported_layers is None:
            last_first = self._roles[::-1]
            self._exported_layers = (
                tuple(role.vars for role in last_first if role.vars),
                tuple(role.defaults for role in last_first if role.defaults),
            )
        return self._exported_layers

    def add_role_names(self, roles: Sequence[Role]) -> None:
        """Add included roles to ``ansible_role_names`` and similar variables."""
        new_roles = [role for role in roles if role not in self._named_roles]
        if new_roles:
            self._named_roles += new_roles
            self.magic.update(magic.role_name_variables(self._named_roles))

    def add_roles(self, roles: Sequence[Role]) -> None:
        """Make the variables of these roles visible to all tasks."""
        self.add_role_names(roles)
        new_roles = [role for role in roles if role not in self._roles]
        if new_roles:
            self._roles += new_roles
            self._exported_layers = None

    def role_keys(self, host: str) -> list[Any]:
        """Return the keys of the roles that a host has run, which need not run again."""
        return self._role_keys.setdefault(host, list(self.play.role_keys))

    def note_role(self, host: str, role: Role | None) -> None:
        """Record that a host has run a task of a role, so that it skips identical uses."""
        if role is not None and role.number is not None:
            self._roles_run.setdefault((host, role.number), role)

    def _has_run(self, host: str, role: Role) -> bool:
        """Return whether a host has run an earlier, identical use of a role."""
        return (
            role.repeated
            and role.number is not None
            and self._roles_run.get((host, role.number), role) is not role
        )

    # hosts

    def begin_batch(self, batch: Sequence[str], whole: Sequence[str]) -> None:
        """Put the hosts of a batch at the start of the play.

        Parameters:
            whole: Also has the stand-ins, and the hosts that failed in earlier plays.
        """
        self.batch = list(batch)
        self.batch_size = len(self.run.without_stand_ins(whole))
        self._active_batch[:] = self.run.as_seen(whole)
        force = self.play.force_handlers
        force = self.run.options.force_handlers if force is None else as_bool(force)
        self.cursors = {}
        self._before_start = set(batch) if self.start_at is not None else set()
        opening = [task for task in (self.gather_facts, self.play.validation) if task]
        sections: list[Sequence[Node]] = [opening] if opening else []
        pre_tasks, roles, tasks, post_tasks = self.play.sections
        # Handlers of roles wait for the play's own tasks, as in Ansible.
        sections += [pre_tasks, [*roles, *tasks], post_tasks]
        resumed: dict[tuple[str, ...], list[str]] = {}
        for host in batch:
            pending = self.run.pending_handlers.resume(play_key(self.play), host)
            if pending:
                names = tuple(name for section in sorted(pending) for name in pending[section])
                resumed.setdefault(names, []).append(host)
            runs = functools.partial(self._runs, host)
            self.cursors[host] = Cursor(
                sections, self.handlers, runs, force, resumed=pending, host=host
            )
            if self.run.options.trace:
                self.cursors[host].on_flush = functools.partial(self._trace_flush, host)
        for names, hosts in resumed.items():
            self.run.warn(
                "running handlers that an earlier run notified, but did not run: "
                f"{', '.join(names)} [{', '.join(hosts)}]"
            )

    def end_batch(self) -> None:
        """Save the handlers of hosts that failed before they could run them."""
        for host in self.cursors:
            if host not in self.run.unreachable:
                self.save_pending_handlers(host)

    def reachable(self) -> list[str]:
        """Return the hosts of the batch that may still have tasks to run."""
        return [host for host in self.batch if host not in self.run.unreachable]

    def remove_host(self, host: str) -> None:
        """Remove a host from ``ansible_play_hosts`` and ``ansible_play_batch``."""
        for hosts in (self._active, self._active_batch):
            if host in hosts:
                hosts.remove(host)

    def add_host_name(self, host: str) -> None:
        """List a host from ``add_host`` in ``ansible_play_hosts``, but run no tasks on it."""
        if host not in self._host_names:
            self._host_names.add(host)
            self.hosts.append(host)
            self._active.append(host)

    def refresh_hosts(self) -> None:
        """Update ``ansible_play_hosts`` after the inventory was read again."""
        self.hosts[:] = matching_hosts(self.run, self.play)
        self._host_names = set(self.hosts)
        self._active[:] = self.run.as_seen(self.hosts)

    # tasks and handlers

    def set_title(self, task: Task, title: str, hosts: Sequence[str]) -> int:
        """Record the title under which hosts run a task, and return its ID for events.

        Each title has its own ID, because a looped include runs one task under several names.
        """
        if not is_template(task.title):
            return task.id
        ids = self._ids_by_title.setdefault(task.id, {title: task.id})
        event_id = ids.setdefault(title, next(task_ids))
        self._event_ids.update({(host, task.id): event_id for host in hosts})
        return event_id

    def event_id(self, task: Task, host: str) -> int:
        """Return the ``task_id`` for the events of a task that a host runs."""
        return self._event_ids.get((host, task.id), task.id)

    def _trace_flush(self, host: str) -> None:
        self.run.publish(Traced(message=f"META: triggered running handlers for {host}"))

    def _runs(self, host: str, task: Task, extras: Extras) -> bool:
        """Return whether tags, ``--start-at-task`` and earlier roles let a host run a task."""
        options = self.run.options
        own_tags = task.settings.tags
        if task is self.gather_facts:
            if options.smart_gathering and self.run.collected(host).has_gathered:
                return False
        else:
            if host in self._before_start:
                if task.id != self.start_at:
                    return False
                self._before_start.discard(host)
            if task.role is not None and self._has_run(host, task.role):
                return False
        selected = self._selected.get(task.id)
        if selected is None:
            names = tags.names_of(
                own_tags,
                lambda tag: self.run.templar.render(tag, self.scope(host, task, extras)),
            )
            if task is self.gather_facts:
                names = names or ["always"]
            selected = tags.are_selected(names, options.tags, options.skip_tags)
            if not any(map(is_template, own_tags)):
                self._selected[task.id] = selected
        return selected

    def _handler_name(self, task: Task) -> str | None:
        """Render a handler's name. Warn and return None if that fails."""
        if not is_template(task.name):
            return task.name
        scope = self.scope(self.batch[0], task, self.handlers.extras_of(task) or ())
        try:
            return str(self.run.templar.render(task.name, scope))
        except TemplateError as error:
            if not task.listen:
                message = f"Handler '{task.name}' is unusable, because its name has an error"
                self.run.warn(f"{message}: {error}", task.at)
            return None

    def save_pending_handlers(self, host: str, notified: Sequence[str] = ()) -> None:
        """Save a host's notified handlers, in case the run ends before they have run.

        Parameters:
            notified: Handlers that the current task notifies. Only these are then written.
        """
        cursor, key = self.cursors[host], play_key(self.play)
        with self.run.lock:
            if notified:
                self.run.pending_handlers.add(key, host, cursor.section, notified)
            else:
                self.run.pending_handlers.save(key, host, cursor.pending_handlers())

    def save_finished_handler(self, host: str, handler: Task) -> None:
        """Save that a host has run a handler, so that no later run repeats it."""
        cursor = self.cursors[host]
        if not cursor.has_due_handlers:
            self.save_pending_handlers(host)
            return
        names = self.handlers.notifications_of(handler)
        finished = [name for name in names if not cursor.is_pending(name)]
        with self.run.lock:
            self.run.pending_handlers.remove(play_key(self.play), host, cursor.section, finished)


def _gather_facts_task(play: Play) -> Task:
    """Return the task that gathers facts at the start of a play."""
    names = ("gather_subset", "gather_timeout", "fact_path")
    return Task(
        at=play.at,
        name="Gathering Facts",
        action="gather_facts",
        args={name: getattr(play, name) for name in names if getattr(play, name) is not None},
        settings=replace(play.settings, run_once=None),  # every host needs its facts
        file=play.file,
    )
