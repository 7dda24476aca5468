"""Select tasks with ``--tags``, ``--skip-tags`` and ``--start-at-task``."""

from collections.abc import Callable, Iterable, Sequence
from fnmatch import fnmatchcase
from typing import Any

from provision.errors import UsageError, did_you_mean
from provision.playbook.model import Play, Playbook, walk
from provision.templating import OMIT, is_template

_SPECIAL_TAGS = {"all", "always", "never", "tagged", "untagged"}
_INCLUDES = ("include_role", "include_tasks")
_TEST_TAGS = ("notest", "molecule-notest", "molecule-idempotence-notest")
"""`provision test` and Molecule skip these in every playbook."""


def names_of(tags: Iterable[Any], render: Callable[[Any], Any]) -> list[str]:
    """Return a task's tags. A template may give one tag, a list, or comma-separated tags."""
    names: list[str] = []
    for tag in tags:
        if not is_template(tag):  # the loader has split it already
            names.append(tag)
            continue
        rendered = render(tag)
        if rendered is OMIT:
            continue
        names += rendered if isinstance(rendered, list) else str(rendered).split(",")
    return names


def are_selected(tags: Iterable[str], only: Sequence[str], skip: Sequence[str]) -> bool:
    """Return whether a task with these tags runs under ``--tags ONLY --skip-tags SKIP``.

    A task tagged ``always`` runs unless the options skip one of its tags by name. One tagged
    ``never`` runs only if the options select one of its tags by name. ``all``, ``tagged`` and
    ``untagged`` stand for the tasks that they describe.
    """
    task_tags = set(tags) or {"untagged"}
    selected_tags = set(only) or {"all"}
    runs_by_default = "never" not in task_tags
    is_tagged = "untagged" not in task_tags
    if not (
        task_tags & selected_tags
        or "always" in task_tags
        or (runs_by_default and "all" in selected_tags)
        or (runs_by_default and "tagged" in selected_tags and is_tagged)
    ):
        return False
    skipped_tags = set(skip)
    if task_tags & skipped_tags or ("tagged" in skipped_tags and is_tagged):
        return False
    return "all" not in skipped_tags or "always" in task_tags


def warn_of_unknown_tags(
    playbooks: Sequence[Playbook],
    only: Sequence[str],
    skip: Sequence[str],
    warn: Callable[[UsageError], None],
) -> None:
    """Warn about tags on the command line that no task has, and suggest the nearest one.

    There is no warning if templates or files that are included during the run may contain tags.
    """
    if not only and not skip:
        return
    tasks = [
        task
        for playbook in playbooks
        for play in playbook.plays
        for nodes in (*play.sections, play.handlers)
        for task in walk(nodes)
    ]
    tags = [tag for task in tasks for tag in task.settings.tags]
    if any(is_template(tag) for tag in tags):  # before str(), which makes it plain text
        return
    valid_tags = {*map(str, tags)} | _SPECIAL_TAGS
    for task in tasks:
        if task.action in _INCLUDES and are_selected(map(str, task.settings.tags), only, skip):
            return
    playbook_tags = sorted(valid_tags - _SPECIAL_TAGS)
    default_hint = (
        f"there are {', '.join(playbook_tags)}"
        if playbook_tags
        else "no task of these playbooks has tags"
    )
    for option, option_tags in (("--tags", only), ("--skip-tags", skip)):
        for tag in option_tags:
            if tag not in valid_tags and not (option == "--skip-tags" and tag in _TEST_TAGS):
                hint = did_you_mean(tag, valid_tags) or default_hint
                warn(UsageError(f"{option}: no task has the tag '{tag}'", hint=hint))


def find_first_task(play: Play, pattern: str) -> int | None:
    """Return the ID of the first task in a play that matches a name or pattern, or None."""
    for task in walk(node for section in play.sections for node in section):
        role = f"{task.role.name} : {task.name}" if task.role else task.name
        if pattern in (task.name, role) or fnmatchcase(task.name, pattern):
            return task.id
    return None
