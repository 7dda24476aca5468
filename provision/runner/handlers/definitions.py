"""The handlers of a play, and which of them a notification runs."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterable, Sequence

from provision.playbook.model import Block, Node, Task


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
        self.add(nodes)

    def add(self, nodes: Iterable[Node]) -> None:
        """Add the handlers of an included role."""
        for node in nodes:
            if isinstance(node, Block):
                self.add(node.block)
            else:
                self.tasks.append(node)
        self._by_notification.clear()

    def for_notification(self, notification: str) -> Sequence[Task]:
        """Return the handlers that a notification runs.

        These are the handler with that name, and the handlers that listen to it (one per name).
        """
        handlers = self._by_notification.get(notification)
        if handlers is None:
            handlers = self._by_notification[notification] = self._search(notification)
        return handlers

    def names(self) -> list[str]:
        """Return everything that a task can notify, for suggestions."""
        names = [name for task in self.tasks if (name := self._name_of(task))]
        return names + [str(topic) for task in self.tasks for topic in task.listen]

    def _search(self, notification: str) -> Sequence[Task]:
        tasks = self._by_priority()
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


def _qualified(handler: Task, names: Iterable[str]) -> list[str]:
    """Return the names as ``role : name``, with and without the role's collection."""
    if handler.role is None:
        return []
    full_name = handler.role.name
    return [
        f"{role} : {name}" for name in names for role in (full_name, full_name.rpartition(".")[2])
    ]
