"""Print the output of --list-hosts, --list-tasks and --list-tags as ansible-playbook does."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from provision.errors import TemplateError
from provision.installed_ansible import followed_version
from provision.inventory import Inventory
from provision.playbook.model import Block, Node, Play, Playbook, Task
from provision.printing import echo
from provision.runner.play.keywords import play_scope, render_keywords
from provision.runner.play.tags import are_selected, names_of
from provision.runner.run_secrets import RunSecrets
from provision.templating import Scope, Templar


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
    hides_secrets: bool = True
    _templar: Templar = field(init=False)

    def __post_init__(self) -> None:
        self._templar = Templar(vault=self.inventory.vault)

    def show(self, playbooks: Sequence[Playbook], *, hosts: bool, tasks: bool, tags: bool) -> None:
        """Print the requested lists for each play."""
        if tags and not (self.tags or self.skip_tags):
            self.tags = ("all", "never")
        variables = {"groups": self.inventory.groups_map(), "ansible_version": followed_version()}
        secrets = RunSecrets(hides_private_values=self.hides_secrets)
        for playbook in playbooks:
            echo(f"\nplaybook: {playbook.path}")
            for number, parsed_play in enumerate(playbook.plays, 1):
                play = render_keywords(parsed_play, self._templar, variables, self.extra_vars)
                scope = play_scope(play, self._templar, variables, self.extra_vars)
                play_tags = self._tags(play, scope)
                patterns = [play.hosts] if isinstance(play.hosts, str) else list(play.hosts)
                title = f"play #{number} ({','.join(patterns)}): {play.name}"
                echo(f"\n  {secrets.hide(title)}\tTAGS: [{','.join(play_tags)}]")
                if hosts:
                    self._show_hosts(play, [str(pattern) for pattern in patterns])
                if not (tasks or tags):
                    continue
                if tasks:
                    echo("    tasks:")
                all_tags = set(play_tags)
                for task in self._tasks(play.sections):
                    task_tags = self._tags(task, scope)
                    if not are_selected(task_tags, self.tags, self.skip_tags):
                        continue
                    all_tags.update(task_tags)
                    if tasks:
                        names = ", ".join(sorted({*play_tags, *task_tags}))
                        echo(f"      {_title(task)}\tTAGS: [{names}]")
                if tags:
                    echo(f"      TASK TAGS: [{', '.join(sorted(all_tags))}]")

    def _show_hosts(self, play: Play, patterns: list[str]) -> None:
        names = [host.name for host in self.inventory.match(play.hosts)]
        if self.limit:
            allowed_hosts = self.inventory.limit(self.limit)
            names = [name for name in names if name in allowed_hosts]
        echo(f"    pattern: {patterns}\n    hosts ({len(names)}):")
        for name in names:
            echo(f"      {name}")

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


def _title(task: Task) -> str:
    if task.role and task.name and task.action != "include_role":
        return f"{task.role.name} : {task.name}"
    return task.name or task.module
