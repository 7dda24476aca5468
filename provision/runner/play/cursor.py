"""The position of one host in a play: the blocks around it, and its next task.

Each host has its own cursor. The effect of a failure depends only on the blocks around the host.
Positions are sortable paths, so a strategy keeps hosts in step by running the earliest task first.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from provision.playbook.model import Block, Node, Task
from provision.runner.handlers.definitions import Extras as Extras
from provision.runner.handlers.definitions import Handlers
from provision.templating import is_template

Path = tuple[int, ...]


class Flush:
    """The end of a section, where notified handlers run."""


FLUSH = Flush()

_BLOCK, _RESCUE, _ALWAYS = 0, 1, 2


@dataclass(eq=False, repr=False)
class IncludedTasks:
    """Tasks that an include adds to a play.

    Parameters:
        extras: Variables of the includes around them, highest precedence first.
        source: The path of the task file, or the name of the role.
        label: The loop's item that they were included for; "" without a loop.
    """

    nodes: Sequence[Node]
    extras: Extras = ()
    source: str = ""
    label: str = ""


class Include(NamedTuple):
    """An include around a host's next task.

    Parameters:
        outer: The next include around this one.
        depth: The number of includes, counting this one.
        handler: Whether a handler includes the tasks, directly or indirectly.
    """

    task: Task
    outer: Include | None
    depth: int
    handler: bool


@dataclass(eq=False, repr=False)
class Step:
    """The next task of a host.

    Parameters:
        path: The task's position. Hosts at the same position have equal paths.
        extras: Variables of the includes around the task, highest precedence first.
    """

    task: Task
    path: Path
    extras: Extras
    handler: bool = False

    def is_same(self, other: Step) -> bool:
        """Return whether another step has the same task at the same position."""
        return self.task is other.task and self.path == other.path


@dataclass(eq=False, repr=False)
class _Frame:
    """A host's position in one list of tasks: a section, a block, an include or the handlers."""

    nodes: Sequence[Node | Flush]
    path: Path
    extras: Extras = ()
    block: Block | None = None
    stage: int = _BLOCK
    failing: bool = False
    handlers: bool = False
    index: int = 0
    finally_: Sequence[Flush] = ()
    include: Include | None = None


@dataclass(eq=False, repr=False)
class Cursor:
    """One host's progress through a play.

    Parameters:
        sections: The play's sections. Handlers run after each.
        handlers: The play's handlers.
        runs: Tells whether the host runs a task at all (tags, ``--start-at-task``).
        force_handlers: Run handlers even after a failure.
        on_flush: Called when notified handlers begin at the end of a section.
        host: Whose cursor this is.

    Attributes:
        failed: The host has failed, and no rescue caught it.
        notified: The handlers to run at the next flush, by the names in the notifications.
        resumed: The handlers that an earlier run left, by section from the play's end. They join
            ``notified`` at the start of their section.
    """

    sections: Sequence[Sequence[Node]]
    handlers: Handlers
    runs: Callable[[Task, Extras], bool]
    force_handlers: bool = False
    on_flush: Callable[[], None] | None = None
    failed: bool = False
    notified: list[str] = field(default_factory=list)
    resumed: dict[int, list[str]] = field(default_factory=dict)
    host: str | None = None
    _due: dict[int, str] = field(default_factory=dict)
    _stack: list[_Frame] = field(default_factory=list)
    _step: Step | None = None
    _section: int = 0

    def peek(self) -> Step | None:
        """Return the next task, or None if the host has finished the play or failed."""
        while self._step is None and (self._stack or self._enter_section()):
            self._step = self._find()
        return self._step

    def following(self) -> Iterator[Step]:
        """Look ahead, and yield the steps after the next task as far as they are predictable.

        Iteration stops where handlers may run, at a task that only some hosts may reach, and at the
        end of a block with ``rescue`` or ``always``. The caller must stop at a step that fails or
        includes tasks.
        """

        def may_run(task: Task, extras: Extras) -> bool:
            return _is_uncertain(task) or self.runs(task, extras)

        lookahead = _Lookahead(self.sections, self.handlers, may_run)
        lookahead._stack = [replace(frame) for frame in self._stack]
        lookahead._section = len(self.sections)
        if self._stack and not self._stack[-1].handlers:
            lookahead.advance()
            while (step := lookahead.peek()) is not None:
                if _is_uncertain(step.task):
                    return
                yield step
                lookahead.advance()

    def advance(self) -> None:
        """Move past the task that ``peek`` returned."""
        step, self._step = self._step, None
        if not self._stack:  # another host has ended the play
            return
        frame = self._stack[-1]
        if frame.handlers and step is not None:
            self._due.pop(step.task.id, None)
        frame.index += 1

    def include(self, step: Step, included: Sequence[IncludedTasks]) -> None:
        """Insert the tasks of an include that has just run."""
        outer = self.innermost_include
        depth = outer.depth + 1 if outer else 1
        include = Include(step.task, outer, depth, step.handler)
        for number in reversed(range(len(included))):
            tasks, path = included[number], (*step.path, number)
            self._stack.append(_Frame(tasks.nodes, path, tasks.extras, include=include))
        self._step = None

    def flush(self, path: Path) -> None:
        """Run the handlers that have been notified so far."""
        if self.notified or self._due:
            self._stack.append(_Frame((), path, handlers=True))
        self._step = None

    def pending_handlers(self) -> dict[int, list[str]]:
        """Return the notified handlers that have not run, by section from the play's end."""
        pending = {section: list(names) for section, names in self.resumed.items()}
        names = [*self._due.values(), *self.notified]
        if names:
            pending[self.section] = list(dict.fromkeys(names))
        return pending

    def is_pending(self, notification: str) -> bool:
        """Return whether a handler of a notification has yet to run."""
        handlers = self.handlers.for_notification(notification)
        return notification in self.notified or any(task.id in self._due for task in handlers)

    @property
    def has_due_handlers(self) -> bool:
        """Whether a flush has handlers left."""
        return bool(self._due)

    @property
    def section(self) -> int:
        """The host's current section, counted from the end: -1 is the last."""
        return self._section - 1 - len(self.sections)

    @property
    def current(self) -> Step | None:
        """The step that ``peek`` has returned, until the host moves on."""
        return self._step

    @property
    def parents(self) -> list[Node]:
        """The blocks and includes around the next task, outermost first."""
        parents: list[Node] = []
        include = None
        for frame in self._stack:
            if frame.handlers:
                parents.clear()
            elif frame.include is not None and frame.include is not include:
                parents.append(frame.include.task)
            include = frame.include
            if frame.block is not None:
                parents.append(frame.block)
        return parents

    @property
    def innermost_include(self) -> Include | None:
        """The innermost include around the next task."""
        return self._stack[-1].include if self._stack else None

    @property
    def is_lost(self) -> bool:
        """Whether the host has failed permanently, though forced handlers may still run."""
        return self.failed or any(f.failing and f.block is None for f in self._stack)

    def is_rescuable(self) -> bool:
        """Return whether a block would rescue a failure of the next task."""
        return any(
            f.block is not None and f.stage == _BLOCK and f.block.rescue for f in self._stack
        )

    def fail(self) -> None:
        """Move to the nearest ``rescue`` or ``always`` after a failure, or leave the play."""
        step, self._step = self._step, None
        while self._stack:
            frame = self._stack.pop()
            if frame.finally_:
                self._stack.append(_Frame(frame.finally_, (*frame.path[:-1], 1), failing=True))
                return
            block = frame.block
            if block is None:
                continue
            if frame.stage == _BLOCK and block.rescue:
                if step is not None and step.handler:
                    self._due.pop(step.task.id, None)
                self._push(block, _RESCUE, frame)
                return
            if frame.stage != _ALWAYS and block.always:
                self._push(block, _ALWAYS, frame, failing=True)
                return
        self.failed = True

    def clear_failure(self) -> None:
        """Forget that the host has failed. A host in ``always`` continues after the block."""
        self.failed = False
        for frame in self._stack:
            frame.failing = False

    def stop(self) -> None:
        """End the play for this host."""
        self.failed |= any(frame.failing for frame in self._stack) and not self.is_rescuable()
        self._stack.clear()
        self._section = len(self.sections)
        self._step = None
        self._due.clear()
        self.notified.clear()
        self.resumed.clear()

    def end_role(self, task: Task) -> None:
        """Skip the rest of the role that ``task`` belongs to."""
        self._step = None
        role = task.role
        stack = self._stack
        first = None
        for number in reversed(range(len(stack))):
            if _is_in_role(stack[number], role):
                first = number
                if _is_whole_role(stack[number]):
                    break  # the frame below may be the role's next item in a loop
            elif first is not None:
                break
        if first is not None:
            frame = stack[first]
            del stack[first + 1 :]
            while frame.index < len(frame.nodes) and _role_of(frame.nodes[frame.index]) is role:
                frame.index += 1

    def _enter_section(self) -> bool:
        number = self._section
        if self.failed or number >= len(self.sections):
            return False
        self._section += 1
        nodes = self.sections[number]
        resumed = self.resumed.pop(number - len(self.sections), ())
        self.notified.extend(name for name in resumed if name not in self.notified)
        if self.force_handlers:
            self._stack.append(_Frame(nodes, (number, 0), finally_=[FLUSH]))
        else:
            self._stack.append(_Frame([*nodes, FLUSH], (number, 0)))
        return True

    def _find(self) -> Step | None:
        """Return the task at the current position, or move on and return None."""
        frame = self._stack[-1]
        if frame.handlers:
            return self._find_handler(frame)
        if frame.index >= len(frame.nodes):
            self._leave(frame)
            return None
        node = frame.nodes[frame.index]
        path = (*frame.path, frame.index)
        if isinstance(node, Flush):
            frame.index += 1
            if self.on_flush is not None and (self.notified or self._due):
                self.on_flush()
            self.flush(path)
            return None
        if isinstance(node, Block):
            frame.index += 1
            path = (*path, _BLOCK)
            self._stack.append(
                _Frame(node.block, path, frame.extras, node, _BLOCK, include=frame.include)
            )
            return None
        in_handler = frame.include is not None and frame.include.handler
        if not in_handler and not self.runs(node, frame.extras):
            frame.index += 1
            return None
        return Step(node, path, frame.extras, handler=in_handler)

    def _find_handler(self, frame: _Frame) -> Step | None:
        if self.notified:
            for name in self.notified:
                for task in self.handlers.for_notification(name):
                    self._due.setdefault(task.id, name)
            self.notified.clear()
        tasks = self.handlers.tasks
        while frame.index < len(tasks):
            task = tasks[frame.index]
            if task.id in self._due:
                extras = self.handlers.extras_of(task, self.host) or frame.extras
                return Step(task, (*frame.path, frame.index), extras, handler=True)
            frame.index += 1
        self._stack.pop()
        return None

    def _leave(self, frame: _Frame) -> None:
        self._stack.pop()
        if frame.failing:
            self.fail()
        elif frame.finally_:
            self._stack.append(_Frame(frame.finally_, (*frame.path[:-1], 1)))
        elif frame.block is not None and frame.stage != _ALWAYS and frame.block.always:
            self._push(frame.block, _ALWAYS, frame)

    def _push(self, block: Block, stage: int, old: _Frame, failing: bool = False) -> None:
        nodes = block.rescue if stage == _RESCUE else block.always
        path = (*old.path[:-1], stage)
        self._stack.append(
            _Frame(nodes, path, old.extras, block, stage, failing, include=old.include)
        )


class _Lookahead(Cursor):
    """A cursor that stops where the next task depends on results."""

    def flush(self, path: Path) -> None:
        self.stop()

    def _leave(self, frame: _Frame) -> None:
        block = frame.block
        if block is not None and not (block.rescue or block.always):
            super()._leave(frame)
        else:
            self.stop()


def _is_uncertain(task: Task) -> bool:
    """Return whether a task may be left out for its role's earlier use, or a variable in a tag."""
    is_repeated = task.role is not None and task.role.repeated
    return is_repeated or is_template(task.settings.tags)


def _role_of(node: Node | Flush) -> Any:
    return None if isinstance(node, Flush) else node.role


def _is_whole_role(frame: _Frame) -> bool:
    """Return whether a frame holds all tasks of an included role."""
    include = frame.include
    return include is not None and include.task.action == "include_role" and frame.block is None


def _is_in_role(frame: _Frame, role: Any) -> bool:
    nodes = frame.nodes
    last = min(max(frame.index - 1, 0), len(nodes) - 1)
    return bool(nodes) and role is not None and _role_of(nodes[last]) is role
