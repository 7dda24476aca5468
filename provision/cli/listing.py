"""Print the output of --list-hosts, --list-tasks and --list-tags as ansible-playbook does."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

import click

from provision.errors import TemplateError
from provision.installed_ansible import followed_version
from provision.inventory import Inventory
from provision.playbook.model import Block, Node, Play, Playbook, Task
from provision.report import files
from provision.runner.play.keywords import play_scope, render_keywords
from provision.runner.play.tags import are_selected, names_of
from provision.templating import Scope, Templar


@dataclass(frozen=True, slots=True)
class ListedTask:
    """A task's title, and its tags with those that it inherits."""

    name: str
    tags: list[str]


@dataclass(slots=True)
class ListedPlay:
    """A play with the lists that were requested. The others are None."""

    playbook: str
    name: str
    pattern: list[str]
    tags: list[str]
    hosts: list[str] | None = None
    tasks: list[ListedTask] | None = None
    task_tags: list[str] | None = None


@dataclass(slots=True, kw_only=True)
class Listing:
    """List the hosts, tasks, and tags of a run, except for dynamically included files and roles.

    Parameters:
        limit, tags, skip_tags, extra_vars: the options with these names.
    """

    inventory: Inventory
    limit: str | None = None
    tags: Sequence[str] = ()
    skip_tags: Sequence[str] = ()
    extra_vars: Mapping[str, Any] = field(default_factory=dict)
    _templar: Templar = field(init=False)

    def __post_init__(self) -> None:
        self._templar = Templar(vault=self.inventory.vault)

    def show(
        self, playbooks: Sequence[Playbook], *, hosts: bool, tasks: bool, tags: bool
    ) -> list[ListedPlay]:
        """Print the requested lists for each play, and return them."""
        if tags and not (self.tags or self.skip_tags):
            self.tags = ("all", "never")
        variables = {"groups": self.inventory.groups_map(), "ansible_version": followed_version()}
        plays = []
        for playbook in playbooks:
            click.echo(f"\nplaybook: {playbook.path}")
            for number, parsed_play in enumerate(playbook.plays, 1):
                play = render_keywords(parsed_play, self._templar, variables, self.extra_vars)
                scope = play_scope(play, self._templar, variables, self.extra_vars)
                play_tags = self._tags(play, scope)
                patterns = [play.hosts] if isinstance(play.hosts, str) else play.hosts
                listed = ListedPlay(
                    str(playbook.path), play.name, [str(text) for text in patterns], play_tags
                )
                if hosts:
                    listed.hosts = self._hosts(play)
                if tasks or tags:
                    selected = list(self._selected_tasks(play, scope, play_tags))
                    all_tags = set(play_tags).union(*(task.tags for task in selected))
                    listed.tasks = selected if tasks else None
                    listed.task_tags = sorted(all_tags) if tags else None
                _show_play(number, listed)
                plays.append(listed)
        return plays

    def _hosts(self, play: Play) -> list[str]:
        names = [host.name for host in self.inventory.match(play.hosts)]
        if not self.limit:
            return names
        allowed_hosts = self.inventory.limit(self.limit)
        return [name for name in names if name in allowed_hosts]

    def _selected_tasks(
        self, play: Play, scope: Scope, play_tags: Sequence[str]
    ) -> Iterator[ListedTask]:
        for task in self._tasks(play.sections):
            task_tags = self._tags(task, scope)
            if are_selected(task_tags, self.tags, self.skip_tags):
                yield ListedTask(_title(task), sorted({*play_tags, *task_tags}))

    def _tags(self, node: Play | Task, scope: Scope) -> list[str]:
        def render(tag: Any) -> Any:
            try:
                return self._templar.render(tag, scope)
            except TemplateError:  # The tag uses host variables.
                return tag

        return list(dict.fromkeys(names_of(node.settings.tags, render)))

    def _tasks(self, sections: Sequence[Sequence[Node]]) -> Iterator[Task]:
        """Yield the tasks, without those in ``rescue`` and ``always``, like Ansible."""
        for nodes in sections:
            for node in nodes:
                if isinstance(node, Block):
                    yield from self._tasks([node.block])
                else:
                    yield node


def write_json(path: Path, plays: Sequence[ListedPlay]) -> None:
    """Write one JSON object per play. Raises ProvisionError if the file cannot be written."""
    lines = [json.dumps({"event": "PlayListed", **asdict(play)}) + "\n" for play in plays]
    files.prepare(path)
    files.write_file(path, "".join(lines))


def _show_play(number: int, play: ListedPlay) -> None:
    title = f"play #{number} ({','.join(play.pattern)}): {play.name}"
    click.echo(f"\n  {title}\tTAGS: [{','.join(play.tags)}]")
    if play.hosts is not None:
        click.echo(f"    pattern: {play.pattern}\n    hosts ({len(play.hosts)}):")
        for name in play.hosts:
            click.echo(f"      {name}")
    if play.tasks is not None:
        click.echo("    tasks:")
        for task in play.tasks:
            click.echo(f"      {task.name}\tTAGS: [{', '.join(task.tags)}]")
    if play.task_tags is not None:
        click.echo(f"      TASK TAGS: [{', '.join(play.task_tags)}]")


def _title(task: Task) -> str:
    if task.role and task.name and task.action != "include_role":
        return f"{task.role.name} : {task.name}"
    return task.name or task.module
