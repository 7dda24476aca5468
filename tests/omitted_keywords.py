"""Generate playbooks that set a keyword at one level, and `omit` it at a level inside."""

from collections.abc import Iterator
from typing import Any, NamedTuple

from provision.playbook.keywords import KEYWORDS, keywords_of

OMIT = "{{ unset | default(omit) }}"

INHERITED: dict[str, Any] = {
    "any_errors_fatal": True,
    "become": True,
    "become_exe": "/opt/sudo",
    "become_flags": "-i",
    "become_method": "su",
    "become_user": "app",
    "check_mode": True,
    "connection": "local",
    "delegate_facts": True,
    "delegate_to": "c",
    "diff": True,
    "environment": {"OUTER": "1"},
    "ignore_errors": True,
    "ignore_unreachable": True,
    "no_log": True,
    "notify": "restart",
    "port": 2222,
    "remote_user": "deploy",
    "run_once": True,
    "tags": "outer",
    "throttle": 1,
    "timeout": 77,
}
"""A value other than the default for each keyword that is inherited and can be a template."""

OF_TASKS = ("args", "async", "delay", "name", "poll", "retries")
OF_LOOPS = ("extended", "extended_allitems", "index_var", "label", "loop_var", "pause")
OF_PLAYS = (
    *("fact_path", "force_handlers", "gather_facts", "gather_subset", "gather_timeout"),
    *("max_fail_percentage", "name", "order", "serial", "strategy", "validate_argspec"),
    "vars_files",
)
NEVER_OMITTED = (
    *("when", "until", "changed_when", "failed_when"),  # conditions
    *("action", "local_action", "hosts", "loop"),  # these say what runs, and where
    *("collections", "debugger", "listen", "register"),  # read as written
    *("loop_control", "module_defaults", "vars", "vars_prompt"),  # only their entries are templates
    *("block", "rescue", "always", "roles", "pre_tasks", "tasks", "post_tasks", "handlers"),
)

_LEVELS = {
    "play": "play",
    "role": "role",
    "dependency": "role",
    "import_role": "task",
    "import_tasks": "task",
    "include_role": "block",
    "include_tasks": "block",
    "block": "block",
    "task": "task",
    "handler": "handler",
}
"""The level of the keywords at each place. Those of an include are in its `apply`."""

LAYOUTS = (
    *(("play", place) for place in ("task", "handler", "block", "role")),
    *(("block", place) for place in ("task", "block", "import_tasks", "import_role")),
    *(("block", place) for place in ("include_tasks", "include_role")),
    *((place, "task") for place in ("role", "import_tasks", "import_role", "include_tasks")),
    ("include_role", "task"),
    ("role", "dependency"),
    ("block", "block", "task"),
    ("play", "role", "block", "task"),
)
"""Places, outermost first. The first has the value, and all others have `omit`."""


class Generated(NamedTuple):
    """A play, and the content of the files that it needs."""

    play: dict[str, Any]
    files: dict[str, Any]


def unclassified() -> set[str]:
    """Return the keywords that are in none of the lists above."""
    classified = {*INHERITED, *OF_TASKS, *OF_PLAYS, *NEVER_OMITTED}
    return {keyword.name for keyword in KEYWORDS} - classified


def layouts_of(keyword: str) -> Iterator[tuple[str, ...]]:
    """Yield the layouts at all of whose places a keyword can be written."""
    for layout in LAYOUTS:
        if all(keyword in keywords_of(_LEVELS[place]) for place in layout):
            yield layout


def inherits(keyword: str, layout: tuple[str, ...]) -> bool:
    """Return whether `omit` gives the outer value. In `delegate_to`, only that of `apply` does."""
    return keyword != "delegate_to" or layout[1].startswith("include_")


def generate(
    name: str, layout: tuple[str, ...], outer: dict[str, Any], inner: dict[str, Any], task: dict
) -> Generated:
    """Return a play around a task, with `outer` at the first place and `inner` at the others."""
    play: dict[str, Any] = {"hosts": "web", "gather_facts": False}
    play["handlers"] = [{"name": "restart", "debug": {"msg": "restarted"}}]
    files: dict[str, Any] = {}
    tasks, roles = [task], []
    for depth, place in reversed(list(enumerate(layout))):
        keywords = inner if depth else outer
        part = f"{name}_{depth}"
        if place in ("role", "dependency", "import_role", "include_role"):
            files[f"roles/{part}/tasks/main.yml"] = tasks
            files[f"roles/{part}/meta/main.yml"] = {"dependencies": roles}
        elif place in ("import_tasks", "include_tasks"):
            files[f"{part}.yml"] = tasks
        target = {"name": part} if place.endswith("_role") else {"file": f"{part}.yml"}
        if place == "task":
            tasks = [task | keywords]
        elif place == "handler":
            play["handlers"].append(task | keywords | {"listen": "probe"})
            tasks = [{"debug": {"msg": "notifies"}, "changed_when": True, "notify": "probe"}]
        elif place == "block":
            tasks = [{"block": tasks, **keywords}]
        elif place in ("role", "dependency"):
            tasks, roles = [], [{"role": part, **keywords}]
        elif place.startswith("import_"):
            tasks = [{place: target, **keywords}]
        elif place.startswith("include_"):
            tasks = [{place: {**target, "apply": keywords}}]
        else:
            play |= keywords
    return Generated(play | {"roles": roles, "tasks": tasks}, files)
