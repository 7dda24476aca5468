"""The handlers of a play, and which of them a notification runs."""

import itertools
from collections.abc import Callable, Iterable, Sequence

from provision.playbook.model import Block, Node, Task
from provision.templating import is_template


class Handlers:
    """A play's handlers in the order of their definition.

    Parameters:
        nodes: The handlers of the play and its roles.
        name_of: Renders a handler's name. Returns None if that fails.
    """

    def __init__(self, nodes: Iterable[Node], name_of: Callable[[Task], str | None]) -> None:
        self.tasks: list[Task] = []
        self._name_of = name_of
        self._by_notification: dict[str, Sequence[Task]] = {}
        self._notifications: dict[int, set[str]] = {}
        self._index: _Index | None = None
        self.add(nodes)

    def add(self, nodes: Iterable[Node]) -> None:
        """Add the handlers of an included role."""
        for node in nodes:
            if isinstance(node, Block):
                self.add(node.block)
            else:
                self.tasks.append(node)
        self._by_notification.clear()
        self._index = None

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
        groups = [list(group) for _, group in itertools.groupby(self.tasks, lambda t: id(t.role))]
        return [task for group in reversed(groups) for task in group]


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


def _qualified(handler: Task, names: Iterable[str]) -> list[str]:
    """Return the names as ``role : name``, with and without the role's collection."""
    if handler.role is None:
        return []
    full_name = handler.role.name
    return [
        f"{role} : {name}" for name in names for role in (full_name, full_name.rpartition(".")[2])
    ]
