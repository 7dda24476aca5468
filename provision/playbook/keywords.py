"""The keywords of playbooks: where each can be used, how its value is read, and what it does.

The loader rejects all other keywords. The documentation's keyword tables are generated from here.

https://docs.ansible.com/ansible/latest/reference_appendices/playbooks_keywords.html
"""

from typing import Literal, NamedTuple

from provision.errors import did_you_mean
from provision.playbook import values
from provision.playbook.values import Reader

Level = Literal["play", "role", "block", "task", "handler"]

_SHARED: tuple[Level, ...] = ("play", "role", "block", "task", "handler")
_LEVELS_BELOW_PLAY: tuple[Level, ...] = ("role", "block", "task", "handler")
_TASK: tuple[Level, ...] = ("task", "handler")
_PLAY: tuple[Level, ...] = ("play",)
_BLOCK: tuple[Level, ...] = ("block",)


class Keyword(NamedTuple):
    """A keyword.

    Parameters:
        name: the name in YAML.
        levels: where the keyword can be used.
        doc: one sentence for the documentation.
        read: checks and normalizes the value.
        setting: whether tasks inherit the keyword (it is a field of ``Settings``).
    """

    name: str
    levels: tuple[Level, ...]
    doc: str
    read: Reader = values.anything
    setting: bool = False

    @property
    def needs_value(self) -> bool:
        """Return whether a missing value is an error. If not, an empty keyword is ignored."""
        return self.name in _NEVER_EMPTY


_NEVER_EMPTY = frozenset(
    {
        *("action", "always", "async", "block", "changed_when", "failed_when", "hosts"),
        *("listen", "local_action", "loop_control", "rescue", "strategy", "tags", "throttle"),
    }
)


def _shared(name: str, read: Reader, doc: str, levels: tuple[Level, ...] = _SHARED) -> Keyword:
    return Keyword(name, levels, doc, read, setting=True)


_INHERITED = (
    _shared("any_errors_fatal", values.boolean, "End the play on all hosts if one host fails."),
    _shared("become", values.boolean, "Run as another user."),
    _shared(
        "become_method", values.text, "How to switch users: sudo, su, or a plugin such as doas."
    ),
    _shared("become_exe", values.text, "The program to run instead of sudo or su."),
    _shared("become_flags", values.text, "Options for sudo or su, instead of -H."),
    _shared("become_user", values.text, "The user to run as. The default is root."),
    _shared("check_mode", values.boolean, "Turn check mode on or off."),
    _shared(
        "connection", values.text, "How to connect to the host: ssh, local or a connection plugin."
    ),
    _shared(
        "delegate_facts",
        values.boolean,
        "Store facts for the host in delegate_to.",
        levels=_LEVELS_BELOW_PLAY,
    ),
    _shared("delegate_to", values.text, "Run on this host instead.", levels=_LEVELS_BELOW_PLAY),
    _shared("diff", values.boolean, "Turn the display of changes on or off."),
    _shared("environment", values.environment, "Environment variables for the modules."),
    _shared("ignore_errors", values.boolean, "Continue after a failure."),
    _shared("ignore_unreachable", values.boolean, "Continue with a host that cannot be reached."),
    _shared("module_defaults", values.mappings, "Default parameters of modules."),
    _shared("no_log", values.boolean, "Hide arguments and results in all output."),
    _shared("port", values.integer, "The port to connect to."),
    _shared("remote_user", values.text, "The user to log in as."),
    _shared(
        "run_once",
        values.boolean,
        "Run on the first host of the batch only, and use the result for all.",
    ),
    _shared("tags", values.tags, "Labels for --tags and --skip-tags. Tasks inside inherit them."),
    _shared("throttle", values.integer, "The maximum number of hosts at the same time."),
    _shared("timeout", values.number, "Seconds after which a task is stopped and fails."),
    _shared(
        "when",
        values.conditions,
        "Run only if all of these conditions are true.",
        levels=_LEVELS_BELOW_PLAY,
    ),
    Keyword("vars", _SHARED, "Variables for everything inside.", values.variables, setting=True),
)

_ALL_LEVELS = (
    Keyword("name", _SHARED, "A description, which the output shows.", values.text),
    Keyword(
        "collections",
        _SHARED,
        "Collections that are searched first for short names of modules and roles.",
        values.texts,
        setting=True,
    ),
    Keyword("debugger", _SHARED, "No effect. Use -v to show the full result of each task."),
)

_PLAY_ONLY = (
    Keyword("hosts", _PLAY, "The hosts to run on, as a pattern.", values.pattern),
    Keyword("gather_facts", _PLAY, "Collect facts first. The default is true.", values.boolean),
    Keyword("gather_subset", _PLAY, "Which facts to collect.", values.texts_or_template),
    Keyword("fact_path", _PLAY, "The folder of local facts on the nodes.", values.text),
    Keyword("gather_timeout", _PLAY, "Timeout for collecting facts, in seconds.", values.number),
    Keyword("serial", _PLAY, "Batch sizes: a number, a percentage or a list.", values.batches),
    Keyword(
        "strategy",
        _PLAY,
        "How hosts run tasks: together (linear) or independently (free, host_pinned).",
        values.strategy,
    ),
    Keyword("order", _PLAY, "The order of hosts.", values.order),
    Keyword(
        "max_fail_percentage",
        _PLAY,
        "End the play if more than this percentage of a batch fails.",
        values.number,
    ),
    Keyword("force_handlers", _PLAY, "Run notified handlers even after a failure.", values.boolean),
    Keyword(
        "validate_argspec",
        _PLAY,
        "Check variables against PLAYBOOK.meta.yml: true, or the name of a specification.",
    ),
    Keyword("vars_files", _PLAY, "Files of variables.", values.file_choices),
    Keyword("vars_prompt", _PLAY, "Variables to prompt for.", values.prompts),
    Keyword("roles", _PLAY, "Roles to run before the tasks.", values.sequence),
    Keyword("pre_tasks", _PLAY, "Tasks before the roles.", values.task_list),
    Keyword("tasks", _PLAY, "Tasks after the roles.", values.task_list),
    Keyword("post_tasks", _PLAY, "Tasks after all others.", values.task_list),
    Keyword(
        "handlers", _PLAY, "Tasks that run only if a changed task notifies them.", values.task_list
    ),
)

_BLOCK_ONLY = (
    _shared(
        "notify",
        values.texts_or_template,
        "Handlers to notify if a task inside has no notify of its own.",
        levels=_BLOCK,
    ),
    Keyword("block", _BLOCK, "The tasks.", values.sequence),
    Keyword("rescue", _BLOCK, "Tasks to run if the block fails.", values.sequence),
    Keyword("always", _BLOCK, "Tasks to run after the block, even if it fails.", values.sequence),
)

_TASK_ONLY = (
    Keyword("action", _TASK, "The module and its arguments, as one value."),
    Keyword("local_action", _TASK, "Like action, but runs on localhost."),
    Keyword("args", _TASK, "More arguments for the module.", values.arguments),
    Keyword("loop", _TASK, "Run once per item.", values.items),
    Keyword(
        "loop_control", _TASK, "The loop's variable names, labels, and pauses.", values.mapping
    ),
    Keyword(
        "register",
        _TASK,
        "The variable to store the result in, or variables with expressions of _task.result.",
        values.registration,
    ),
    Keyword("until", _TASK, "Repeat until all of these conditions are true.", values.conditions),
    Keyword("retries", _TASK, "The maximum number of retries.", values.integer),
    Keyword("delay", _TASK, "Seconds between attempts.", values.number),
    Keyword(
        "changed_when",
        _TASK,
        "Conditions under which the task counts as changed.",
        values.conditions,
    ),
    Keyword(
        "failed_when", _TASK, "Conditions under which the task counts as failed.", values.conditions
    ),
    Keyword(
        "notify", _TASK, "Handlers to run if this task changes something.", values.texts_or_template
    ),
    Keyword(
        "async", _TASK, "Run in the background, for at most this many seconds.", values.integer
    ),
    Keyword("poll", _TASK, "Seconds between status checks of a background task.", values.integer),
    Keyword("listen", ("handler",), "Topics that also notify this handler.", values.texts),
)

KEYWORDS: tuple[Keyword, ...] = (
    *_INHERITED,
    *_ALL_LEVELS,
    *_PLAY_ONLY,
    *_BLOCK_ONLY,
    *_TASK_ONLY,
)

_BY_LEVEL: dict[Level, dict[str, Keyword]] = {
    level: {keyword.name: keyword for keyword in KEYWORDS if level in keyword.levels}
    for level in _SHARED
}


_REMOVED_KEYWORDS = {
    "sudo": "use become: true",
    "sudo_user": "use become_user",
    "su": "use become: true and become_method: su",
    "su_user": "use become_user",
}


def keyword_hint(word: str, level: Level) -> str | None:
    """Return a hint for a word that is not a keyword at this level, or None."""
    if word in _REMOVED_KEYWORDS:
        return _REMOVED_KEYWORDS[word]
    is_loop = word == "loop" or word.startswith("with_")
    if level == "block" and is_loop:
        return "move the tasks to a file, and loop over include_tasks"
    if level in ("play", "block") and (is_loop or word in _BY_LEVEL["task"]):
        in_block = level == "play" and word in _BY_LEVEL["block"]
        return "move it to the tasks inside" + (", or to a block" if in_block else "")
    return did_you_mean(word, _BY_LEVEL[level])


def keywords_of(level: Level) -> dict[str, Keyword]:
    """Return the keywords at a level by name."""
    return _BY_LEVEL[level]
