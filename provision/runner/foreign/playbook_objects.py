"""Describe playbooks, plays, blocks and tasks as ansible-core's objects, which plugins expect.

The objects are copies, so a change of them does not affect the run. Keywords are as written, with
the inherited values and without secrets. ``module_defaults`` is left out, because it is not known
which of its values are secret.
"""

import contextlib
import itertools
import os
from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from dataclasses import fields
from importlib import import_module
from pathlib import Path
from typing import Any

from provision.errors import DataError, InventoryError, Location
from provision.located import LocatedDict
from provision.playbook.model import Block, Node, Play, Playbook, Role, Settings, Task, walk
from provision.runner.foreign.variable_manager import VariableManager, as_written
from provision.runner.masking import HIDDEN, hide_values
from provision.runner.play.cursor import Step
from provision.runner.state import RunState

_INHERITED = tuple(
    field.name
    for field in fields(Settings)
    if field.name not in ("keyword_errors", "module_defaults", "vars")
)
_OF_TASKS = ("changed_when", "delay", "failed_when", "listen", "poll", "retries", "until")
_OF_PLAYS = (
    *("fact_path", "force_handlers", "gather_facts", "gather_subset", "gather_timeout", "hosts"),
    *("max_fail_percentage", "name", "order", "serial", "vars", "vars_files", "vars_prompt"),
)
_HIDDEN_BY_NO_LOG = ("changed_when", "environment", "failed_when", "until", "vars", "when")
_INCLUDES = {
    "include_tasks": "task_include.TaskInclude",
    "include_role": "role_include.IncludeRole",
}


def objects_of(run: RunState) -> PlaybookObjects:
    """Return the objects of a run. All plugins share them, because some compare their UUIDs."""
    with run.lock:
        if not isinstance(run.plugin_objects, PlaybookObjects):
            run.plugin_objects = PlaybookObjects(run)
        return run.plugin_objects


class _FileCache(dict[str, Any]):
    """The cache of a loader, which also lists the files that provision has read in its place."""

    def __init__(self) -> None:
        super().__init__()
        self.listed: dict[str, None] = {}

    def __iter__(self) -> Iterator[str]:
        yield from self.keys()

    def keys(self) -> Any:
        return {**self.listed, **dict.fromkeys(super().keys())}.keys()


class PlaybookObjects:
    """Creates the objects of one run.

    Attributes:
        variables: The variable manager of all objects.
    """

    def __init__(self, run: RunState) -> None:
        self._run = run
        self._loader = import_module("ansible.parsing.dataloader").DataLoader()
        self._loader._FILE_CACHE = self._files = _FileCache()
        self._steps: dict[str, Step] = {}
        self.variables = VariableManager(run, self._loader, self._step_of)
        self._uuids: dict[Hashable, str] = {}
        self._batches = itertools.count()
        self._batch = next(self._batches)
        self._play: tuple[Play, Any] | None = None
        self._roles: dict[Role, Any] = {}
        self._sources: dict[str, dict[Location | None, LocatedDict]] = {}

    def playbook(self, playbook: Playbook) -> Any:
        """Return a playbook with all its plays."""
        folder = str(playbook.path.absolute().parent)
        self._loader.set_basedir(folder)
        self._list_files([playbook.path, *_files_of(playbook)])
        value = import_module("ansible.playbook").Playbook(self._loader)
        value._file_name = str(playbook.path)
        value._basedir = folder
        value._entries = [self._with_tasks(self._new_play(play), play) for play in playbook.plays]
        return value

    def begin_batch(self, hosts: Sequence[str]) -> Any:
        """Return the current play with all its tasks, when it begins on these hosts."""
        assert self._run.play is not None
        play, inventory = self._run.play.play, self._run.inventory
        self.variables.batch = hosts
        self._batch = next(self._batches)
        self._loader.set_basedir(str(self._run.play.directory))
        for host in filter(None, map(inventory.hosts.get, hosts)):
            with contextlib.suppress(InventoryError):  # The host's first task reports it.
                origins = (Path(origin) for origin, _ in inventory.layers(host))
                self._list_files([path for path in origins if os.path.isfile(path)])  # noqa: PTH113
        value = self._current_play()
        return value if value.tasks else self._with_tasks(value, play)

    def task(
        self, step: Step, parents: Sequence[Node], base: Callable[[type], type] = lambda base: base
    ) -> Any:
        """Return a task of the current play.

        Parameters:
            parents: The blocks and includes around the task, outermost first.
            base: Returns the class to use in place of ansible-core's.
        """
        play, parent = self._current_play(), None
        for node in parents:
            if isinstance(node, Block):
                parent = self._block(node, play, parent)
            else:
                parent = self._task(node, play, parent)
        task = self._task(step.task, play, parent, handler=step.handler, base=base)
        gathers = self._run.play is not None and step.task is self._run.play.gather_facts
        if gathers and not task.tags:
            task.tags = ["always"]
        # Ansible creates these tasks again for each batch and each include.
        if gathers or any(isinstance(node, Task) for node in parents):
            task._uuid = self._uuid((step.task.id, step.path, self._batch))
        self._steps[task._uuid] = step
        return task

    def handler(self, handler: Task) -> Any:
        """Return a handler of the current play."""
        return self.task(Step(handler, (), (), handler=True), ())

    def source(self, task: Task) -> dict[str, Any]:
        """Return a task as its file has it, without secrets."""
        if task.at.file not in self._sources:
            self._sources[task.at.file] = {}
            with contextlib.suppress(DataError):
                mappings = _mappings(self._run.read_yaml(Path(task.at.file)))
                self._sources[task.at.file] = {mapping.at: mapping for mapping in mappings}
        source = self._sources[task.at.file].get(task.at)
        if source is None or "hosts" in source or self._run.has_no_log(task):
            return {"name": str(task.title), str(task.module or task.action): None}
        keywords = {key: value for key, value in source.items() if key != "module_defaults"}
        return dict(as_written(self._without_secrets(keywords, task)))

    def _step_of(self, task: Any) -> Step | None:
        return self._steps.get(getattr(task, "_uuid", ""))

    def _list_files(self, paths: Sequence[Path]) -> None:
        self._files.listed.update(dict.fromkeys(str(path.absolute()) for path in paths))

    def _uuid(self, key: Hashable) -> str:
        if key not in self._uuids:
            self._uuids.setdefault(key, import_module("ansible.utils.vars").get_unique_id())
        return self._uuids[key]

    def _current_play(self) -> Any:
        assert self._run.play is not None
        play, current = self._run.play.play, self._play
        if current is None or current[0] is not play:
            current = self._play = play, self._new_play(play)
        return current[1]

    def _new_play(self, play: Play) -> Any:
        options = self._run.options
        keywords = self._inherited(play.settings) | {key: getattr(play, key) for key in _OF_PLAYS}
        keywords["hosts"] = play.hosts if isinstance(play.hosts, list) else [play.hosts]
        keywords["strategy"] = play.strategy or options.strategy
        value = _class("play.Play")()
        # Rendering a play's keywords copies the play, but not its sections.
        self._fill(value, self._run.secrets.hide(keywords), play.at, id(play.sections))
        value.only_tags = set(options.tags or ["all"])
        value.skip_tags = set(options.skip_tags)
        value.roles = [self._role(role, value) for role in play.roles if not role.parents]
        return value

    def _with_tasks(self, value: Any, play: Play) -> Any:
        pre_tasks, _, tasks, post_tasks = play.sections
        value.pre_tasks = self._blocks(pre_tasks, value)
        value.tasks = self._blocks(tasks, value)
        value.post_tasks = self._blocks(post_tasks, value)
        value.handlers = self._blocks(play.handlers, value, handlers=True)
        return value

    def _blocks(self, nodes: Sequence[Node], play: Any, handlers: bool = False) -> list[Any]:
        """Return a section of a play. As in Ansible, adjacent tasks share an implicit block."""

        def convert(node: Node, parent: Any) -> Any:
            if isinstance(node, Task):
                return self._task(node, play, parent, handler=handlers)
            block = self._block(node, play, parent)
            for part in ("block", "rescue", "always"):
                setattr(block, part, [convert(child, block) for child in getattr(node, part)])
            return block

        blocks = []
        for are_tasks, group in itertools.groupby(nodes, lambda node: isinstance(node, Task)):
            if are_tasks:
                block = self._implicit_block(play, None)
                block.block = [convert(task, block) for task in group]
                blocks.append(block)
            else:
                blocks += [convert(node, None) for node in group]
        return blocks

    def _implicit_block(self, play: Any, parent: Any) -> Any:
        block = _class("block.Block")(play=play, parent_block=parent, implicit=True)
        block._loader = self._loader
        block._variable_manager = self.variables
        return block

    def _block(self, block: Block, play: Any, parent: Any) -> Any:
        role = self._role(block.role, play)
        value = _class("block.Block")(play=play, parent_block=parent, role=role)
        keywords = self._inherited(block.settings) | {"name": block.name}
        self._fill(value, self._run.secrets.hide(keywords), block.at, block)
        return value

    def _task(
        self,
        task: Task,
        play: Any,
        parent: Any,
        *,
        handler: bool = False,
        base: Callable[[type], type] = lambda base: base,
    ) -> Any:
        if not isinstance(parent, _class("block.Block")):
            parent = self._implicit_block(play, parent)
        kind = "handler.Handler" if handler else _INCLUDES.get(task.action, "task.Task")
        value = base(_class(kind))(block=parent, role=self._role(task.role, play))
        self._fill(value, self._keywords(task), task.at, task.id)
        value._resolved_action = task.action if "." in task.action else _full_name(task)
        if task.action == "include_role":
            value._role_name = value.args.get("name")
        return value

    def _keywords(self, task: Task) -> Mapping[str, Any]:
        keywords = self._inherited(task.settings) | {key: getattr(task, key) for key in _OF_TASKS}
        keywords.update(
            args=task.args if isinstance(task.args, dict) else {},
            async_val=task.async_,
            loop=task.loop and task.loop.items,
            loop_with=task.loop and task.loop.lookup,
            name=task.name,
            notify=task.notify or task.settings.notify,
            vars=task.own_vars,
        )
        if self._run.has_no_log(task):
            keywords.update(dict.fromkeys(_HIDDEN_BY_NO_LOG))
            keywords.update(args={}, loop=task.loop and HIDDEN, no_log=True)
        keywords = {key: self._without_secrets(value, task) for key, value in keywords.items()}
        return keywords | {"action": task.module or task.action, "register": task.register}

    def _inherited(self, settings: Settings) -> dict[str, Any]:
        options = self._run.options
        defaults = {
            "become": options.become,
            "become_method": options.become_method or "sudo",
            "become_user": options.become_user,
            "check_mode": options.check,
            "connection": options.connection or "ssh",
            "diff": options.diff,
            "remote_user": options.remote_user,
        }
        keywords = {name: getattr(settings, name) for name in _INHERITED}
        return keywords | {key: value for key, value in defaults.items() if keywords[key] is None}

    def _without_secrets(self, value: Any, task: Task) -> Any:
        if not value:
            return value
        spec = self._run.catalog.own(task.action)
        secrets = spec.secrets(task.args) if spec and isinstance(task.args, dict) else []
        return self._run.secrets.hide(hide_values(value, secrets))

    def _role(self, role: Role | None, play: Any) -> Any:
        if role is None:
            return None
        if role not in self._roles:
            value = _class("role.Role")(play=play)
            value._role_name = role.name
            if "/" not in role.name and role.name.count(".") == 2:
                value._role_collection, _, value._role_name = role.name.rpartition(".")
            value._role_path = str(role.path.absolute())
            value._dependencies = [self._role(other, play) for other in role.dependencies]
            self._fill(value, {}, role.at, role)
            self._roles.setdefault(role, value)
        return self._roles[role]

    def _fill(self, value: Any, keywords: Mapping[str, Any], at: Location, key: Hashable) -> None:
        """Give an object its keywords, its location, and the same UUID as earlier copies."""
        known_keywords = value.fattributes
        for name, keyword in keywords.items():
            if name in known_keywords and keyword is not None and keyword != ():
                setattr(value, name, as_written(keyword))
        origin = import_module("ansible._internal._datatag._tags").Origin
        value._origin = origin(path=str(Path(at.file).absolute()), line_num=at.line)
        value._uuid = self._uuid(key)
        value._loader = self._loader
        value._variable_manager = self.variables
        value._squashed = True  # Otherwise it would inherit tags and conditions a second time.


def _class(name: str) -> Any:
    module, _, class_name = name.partition(".")
    return getattr(import_module(f"ansible.playbook.{module}"), class_name)


def _full_name(task: Task) -> str:
    """Return the full name of one of provision's modules, as far as the task tells it."""
    is_full = task.module.count(".") > 1 and not task.module.startswith("ansible.legacy.")
    return str(task.module) if is_full else f"ansible.builtin.{task.action}"


def _files_of(playbook: Playbook) -> Iterator[Path]:
    """Yield the files that are read before a playbook begins."""
    for play in playbook.plays:
        yield play.file
        for nodes in (*play.sections, play.handlers):
            yield from dict.fromkeys(task.file for task in walk(nodes))
        for role in play.roles:
            for folder in ("defaults", "meta", "vars"):
                yield from sorted(role.path.glob(f"{folder}/main.*"))


def _mappings(data: Any) -> Iterator[LocatedDict]:
    """Yield the mappings in the lists of a file, at any depth."""
    for entry in data if isinstance(data, list) else ():
        if isinstance(entry, LocatedDict):
            yield entry
            for value in entry.values():
                yield from _mappings(value)
