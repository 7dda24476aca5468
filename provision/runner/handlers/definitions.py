"""The handlers of a play, and which of them a notification runs."""

import itertools
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from provision.playbook.model import Block, Node, Task, task_ids
from provision.templating import is_template

Extras = tuple[Mapping[str, Any], ...]


class _Copy(NamedTuple):
    """A handler of an included role. ``use`` numbers the includes and their items."""

    original: Task
    extras: Extras
    use: int


class Handlers:
    """A play's handlers in the order of their definition.

    Parameters:
        nodes: The handlers of the play and its roles.
        name_of: Renders a handler's name. Returns None if that fails.
    """

    def __init__(self, nodes: Iterable[Node], name_of: Callable[[Task], str | None]) -> None:
        self.tasks = list(_flattened(nodes))
        self._name_of = name_of
        self._by_notification: dict[str, Sequence[Task]] = {}
        self._notifications: dict[int, set[str]] = {}
        self._index: _Index | None = None
        self._copies: dict[int, _Copy] = {}
        self._uses: set[tuple[int, str]] = set()
        self._last_extras: dict[tuple[str, int], Extras] = {}

    def include(self, nodes: Iterable[Node], extras: Extras, host: str) -> None:
        """Add the handlers of an included role, once for each item of the include.

        Parameters:
            extras: The items and the variables of the includes, which the handlers see.
        """
        originals = list(_flattened(nodes))
        if not originals:
            return
        self._last_extras |= {(host, original.id): extras for original in originals}
        use = (originals[0].id, repr(extras))
        if use in self._uses:
            return
        self._uses.add(use)
        for original in originals:
            copy = replace(original, id=next(task_ids))
            self._copies[copy.id] = _Copy(original, extras, len(self._uses))
            self.tasks.append(copy)
        self._by_notification.clear()
        self._index = None

    def extras_of(self, task: Task, host: str | None = None) -> Extras | None:
        """Return what an included handler sees of its include, or None for another handler.

        Of the copies with one name only the last runs. It gets the host's own last item.
        """
        copy = self._copies.get(task.id)
        if copy is None:
            return None
        if host is None or not task.name or is_template(task.name):
            return copy.extras
        return self._last_extras.get((host, copy.original.id), copy.extras)

    def for_notification(self, notification: str) -> Sequence[Task]:
        """Return the handlers that a notification runs.

        These are the handler with that name, and the handlers that listen to it (one per name).
        """
        handlers = self._by_notification.get(notification)
        if handlers is None:
            handlers = self._by_notification[notification] = self._search(notification)
            for task in handlers:
                self._notifications.setdefault(task.id, set()).add(notification)
        return handlers

    def notifications_of(self, handler: Task) -> list[str]:
        """Return the notifications that have led to a handler so far."""
        return list(self._notifications.get(handler.id, ()))

    def names(self) -> list[str]:
        """Return everything that a task can notify, for suggestions."""
        names = [name for task in self.tasks if (name := self._name_of(task))]
        return names + [str(topic) for task in self.tasks for topic in task.listen]

    def _search(self, notification: str) -> Sequence[Task]:
        index = self._index = self._index or _Index(self._by_priority())
        tasks = index.candidates(notification)
        handlers: list[Task] = []
        for task in tasks:
            name = self._name_of(task)
            if not name:
                continue
            if notification == name or notification in _qualified(task, [name]):
                handlers.append(task)
                break
        names: set[str] = set()
        for task in tasks:
            name = self._name_of(task) or ""
            topics = [*task.listen, *_qualified(task, task.listen)]
            if notification in topics and not (name and name in names):
                names.add(name)
                if task not in handlers:
                    handlers.append(task)
        return handlers

    def _by_priority(self) -> list[Task]:
        """Return the handlers, highest priority first.

        If names collide, the last role or play wins, and within it the first handler.
        """
        groups = [list(group) for _, group in itertools.groupby(self.tasks, self._source)]
        return [task for group in reversed(groups) for task in group]

    def _source(self, task: Task) -> tuple[int, int]:
        copy = self._copies.get(task.id)
        return id(task.role), copy.use if copy else 0


class _Index:
    """Finds the few handlers that a notification can mean."""

    def __init__(self, by_priority: Sequence[Task]) -> None:
        self._tasks = by_priority
        self._positions: dict[str, list[int]] = {}
        self._with_template: list[int] = []
        for position, task in enumerate(by_priority):
            if is_template(task.name):
                self._with_template.append(position)
            names = [task.name, *task.listen]
            for name in (*names, *_qualified(task, names)):
                self._positions.setdefault(name, []).append(position)

    def candidates(self, notification: str) -> list[Task]:
        """Return the handlers with this name or topic, or a template as name, by priority."""
        positions = {*self._positions.get(notification, ()), *self._with_template}
        return [self._tasks[position] for position in sorted(positions)]


def _flattened(nodes: Iterable[Node]) -> Iterator[Task]:
    for node in nodes:
        if isinstance(node, Block):
            yield from _flattened(node.block)
        else:
            yield node


def _qualified(handler: Task, names: Iterable[str]) -> list[str]:
    """Return the names as ``role : name``, with and without the role's collection."""
    if handler.role is None:
        return []
    full_name = handler.role.name
    return [
        f"{role} : {name}" for name in names for role in (full_name, full_name.rpartition(".")[2])
    ]
