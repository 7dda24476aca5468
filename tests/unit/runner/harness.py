"""Run small playbooks in this process, and record their events."""

import textwrap
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from provision.inventory import load_inventory
from provision.playbook import expressions
from provision.playbook.loader import load_playbook
from provision.runner.catalog import catalog
from provision.runner.events import Event, HostFinished, RunFinished, Tally, TaskStarted
from provision.runner.options import RunOptions
from provision.runner.run import run
from provision.templating import compiler, disk_cache, names
from tests.unit.runner.local_sessions import LocalSessions

INVENTORY = """
[web]
a
b
[db]
c
"""


@contextmanager
def as_new_process() -> Iterator[None]:
    """Start with nothing of templates in memory, and write the disk cache at the end."""
    disk_cache.close()
    expressions._valid_templates.clear()
    for function in (*vars(compiler).values(), *vars(names).values()):
        if hasattr(function, "cache_clear") and not function.__name__.endswith("environment"):
            function.cache_clear()
    yield
    disk_cache.close()


@dataclass
class Recorded:
    events: list[Event] = field(default_factory=list)
    finished: RunFinished | None = None
    sessions: LocalSessions = field(default_factory=LocalSessions)

    def of(self, kind: type[Any]) -> list[Any]:
        return [event for event in self.events if isinstance(event, kind)]

    @property
    def exit_code(self) -> int:
        assert self.finished is not None
        return self.finished.exit_code

    @property
    def recap(self) -> Mapping[str, Tally]:
        assert self.finished is not None
        return self.finished.recap

    def messages(self, host: str) -> list[Any]:
        """Return the messages of all debug tasks on a host, including those of loop items."""
        messages: list[Any] = []
        modules = {event.task_id: event.module for event in self.of(TaskStarted)}
        for event in self.of(HostFinished):
            if event.host != host or modules.get(event.task_id) != "debug":
                continue
            results = event.result.get("results") or [event.result]
            messages += [
                result["msg"] for result in results if "msg" in result and not result.get("failed")
            ]
        return messages

    def results(self, host: str) -> list[Mapping[str, Any]]:
        return [event.result for event in self.of(HostFinished) if event.host == host]

    def titles(self) -> list[str]:
        return [event.path for event in self.of(TaskStarted)]


class Project:
    """A folder with an inventory, in which playbooks are written and run."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.write("hosts.ini", INVENTORY)

    def write(self, name: str, text: str) -> Path:
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(textwrap.dedent(text))
        return path

    def play(
        self,
        text: str,
        *,
        sessions: LocalSessions | None = None,
        inventory: str | None = None,
        **options: Any,
    ) -> Recorded:
        """Run a playbook. Its plays gather facts unless they disable it."""
        path = self.write("play.yml", text)
        recorded = Recorded(sessions=sessions or LocalSessions())
        if inventory is not None:
            self.write("hosts.ini", inventory)
        recorded.finished = run(
            [load_playbook(path, catalog())],
            load_inventory([str(self.folder / "hosts.ini")]),
            RunOptions(**options),
            sessions=recorded.sessions,
            subscribers=[recorded.events.append],
        )
        return recorded

    def tasks(self, text: str, hosts: str = "all", **options: Any) -> Recorded:
        """Run tasks in a play that gathers no facts."""
        body = textwrap.indent(textwrap.dedent(text), "    ")
        return self.play(f"- hosts: {hosts}\n  gather_facts: false\n  tasks:\n{body}", **options)
