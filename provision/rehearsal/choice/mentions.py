"""Find what tasks, variables and templates mention, without rendering anything.

The result is generous: a word counts as a variable, and a text as a path, if it could be one.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, fields
from enum import Enum, auto
from typing import Any, NamedTuple

from provision.located import VaultText
from provision.rehearsal.choice.comparisons import comparisons, selections
from provision.runner.connections.resolver import LOCAL_NAMES

ANY = "*"
"""Stands for a name that is computed."""
FOLDERS = ("playbook_dir", "role_path", "inventory_dir")
"""A path can begin with one of these in angle brackets."""
FETCHED = "fetched:"
"""Begins the name of a file that one host can pass on to another through the controller."""

_BLOCK = re.compile(r"\{\{(.*?)\}\}|\{%[-+]?(.*?)[-+]?%\}", re.DOTALL)
_WORD = re.compile(r"[A-Za-z_]\w*")
_NAME = re.compile(r"\w[\w.-]*\w|\w")
_STRING = re.compile(r"""([~+]\s*)?(['"])(.*?)\2(?=(\s*[~+])?)""")
_FOLDER = re.compile(rf"\{{\{{\s*({'|'.join(FOLDERS)})\s*\}}\}}")
_KEY = r"""(?:\.(?:get\(\s*['"])?|\s*\[\s*['"])([\w-]+)"""
_SUBSCRIPT = r"\s*\[(?:[^\[\]]|\[(?:[^\[\]]|\[[^\[\]]*\])*\])*\]"
_HOSTVARS = re.compile(
    rf"""\bhostvars\b(?:['"]?\s*,\s*\[?\s*['"](?P<extracted>\w+)"""
    rf"|(?P<host>{_SUBSCRIPT}|\.\w+\b(?!\())(?:{_KEY})?)?(?P<filter>\s*\|\s*(?!default\b|d\b))?"
)
_OWN_HOST = re.compile(r"\s*\[\s*(inventory_hostname|.localhost.)\s*\]|\.localhost")
_MEMBERSHIP = re.compile(rf"\binventory_hostname\s+(not\s+)?in\s+\(?groups(?={_KEY})")
_GROUPS = re.compile(rf"""(?<![\w.'"])groups\b(?!\s*=[^=])(?:{_KEY}(?![\w-]|['"]?\s*[~+(]))?""")
_BY_NAME = re.compile(
    r"""(?<![\w./])(?:vars|varnames)\b(?!/|['"]\s*,\s*\*\w+\(['"][\w.]*varnames)"""
    r"""(?:(?:['"]\s*,|\[)\s*['"]\^?(\w{3,})\$?['"](?!\s*,\s*['"]))?"""
)
"""A variable that is read by its name, and the beginning of that name if it is written out."""
_ALL_GROUPS = re.compile(r"(?<!\bin )\bgroup_names\b|\bfor\b.*\bgroup_names\b")
_PLAY_HOSTS = re.compile(r"\b(ansible_)?play_(hosts|hosts_all|batch)\b")
_PIPE = re.compile(r"""['"](ansible\.builtin\.)?(pipe|lines)['"]""")
_GIT = re.compile(r"\bgit\b")
_DATA = re.compile(r"""\b(csvfile|read_csv|from_json|from_yaml\w*|splitlines)\b|['".]ini['"]""")
_OWN_DELIMITERS = re.compile(r"(variable|block)_start_string")

_EXPRESSIONS = ("when", "until", "that", "var", "changed_when", "failed_when", "break_when")
_NO_PATHS = ("chdir", "creates", "dest", "group", "msg", "name", "notify", "owner", "path", "tags")
"""The values of these keys are no files of the controller, unless the task runs there."""
_COMMANDS = ("command", "make", "raw", "script", "shell")
_CONNECTING = {"wait_for": "host", "uri": "url", "get_url": "url", "mount": "src"}
_GATHERING = ("setup", "gather_facts")


class Trait(Enum):
    """What a play does besides reading variables and files by name."""

    RUNS_ONCE = auto()
    READS_PLAY_HOSTS = auto()
    READS_GROUP_NAMES = auto()
    INCLUDES_VARIABLES = auto()
    ADDS_HOSTS = auto()
    SETS_FOR_OTHERS = auto()
    PARSES_DATA = auto()
    RUNS_COMMANDS = auto()
    RUNS_LOCAL_PROGRAMS = auto()
    USES_CONTROLLER = auto()
    ASKS_GIT = auto()
    OWN_DELIMITERS = auto()


class Contact(NamedTuple):
    """A task that can run on another host, or connect to one.

    Parameters:
        target: the template of the host or the URL.
        names: those in the target and in the task's loop.
    """

    target: str
    names: frozenset[str]
    is_delegation: bool
    has_condition: bool
    has_loop: bool


@dataclass(slots=True)
class Mentions:
    """What some files or values mention. Most sets can contain ``ANY``.

    Parameters:
        words: the variables.
        fragments: parts of the names of more variables. An empty one stands for all.
        names: what could be the name of a host or a group.
        paths, roles, new_groups: patterns, in which ``*`` stands for a template.
        assigned: the variables that tasks set.
        of_others: the variables and facts that are read through ``hostvars``.
        groups: those whose members are read.
        groups_for_facts: those that are named beside ``hostvars`` with a fact.
        conditions, selections: see ``comparisons``.
        in_data: the names in the plain text of files, which count if a lookup parses a file.
        values: the last definition of each variable.
    """

    words: set[str] = field(default_factory=set)
    fragments: set[str] = field(default_factory=set)
    names: set[str] = field(default_factory=set)
    paths: set[str] = field(default_factory=set)
    roles: set[str] = field(default_factory=set)
    new_groups: set[str] = field(default_factory=set)
    assigned: set[str] = field(default_factory=set)
    of_others: set[str] = field(default_factory=set)
    groups: set[str] = field(default_factory=set)
    groups_for_facts: set[str] = field(default_factory=set)
    conditions: set[str] = field(default_factory=set)
    selections: set[str] = field(default_factory=set)
    in_data: set[str] = field(default_factory=set)
    contacts: set[Contact] = field(default_factory=set)
    traits: set[Trait] = field(default_factory=set)
    values: dict[str, Any] = field(default_factory=dict)

    def add(self, other: Mentions) -> None:
        for entry in _FIELDS:
            getattr(self, entry).update(getattr(other, entry))

    def add_template(self, text: str, *, has_own_delimiters: bool = False) -> None:
        """Add the text of a template's file."""
        if has_own_delimiters or _OWN_DELIMITERS.search(text[:200]):
            expressions = [text]
        else:
            expressions = [value or statement for value, statement in _BLOCK.findall(text)]
        self._add_expressions(expressions, is_file=True)
        if not expressions:
            self.in_data.update(_NAME.findall(text))

    def add_data(self, data: Any, key: str = "", *, is_local: bool = False) -> None:
        """Add plays, tasks or variables.

        Parameters:
            key: the nearest key above the data.
            is_local: the data belongs to a task that runs on the controller.
        """
        if isinstance(data, Mapping):
            entries = {str(name).rpartition(".")[2]: value for name, value in data.items()}
            is_local = is_local or _is_local(entries)
            self._add_task(entries, is_local=is_local)
            for name, value in data.items():
                self._add_text(str(name), "name", is_local=False)
                self.add_data(value, str(name).rpartition(".")[2], is_local=is_local)
        elif isinstance(data, list | tuple):
            for part in data:
                self.add_data(part, key, is_local=is_local)
        elif isinstance(data, str) and not isinstance(data, VaultText):
            self._add_text(data, key, is_local=is_local)

    def add_roles(self, entries: Any) -> None:
        """Add the `roles` of a play, or the `dependencies` of a role."""
        for entry in entries if isinstance(entries, list) else ():
            name = entry
            if isinstance(entry, Mapping):
                self.values.update(entry)
                name = entry.get("role") or entry.get("name") or entry.get("src")
            self.roles.add(as_pattern(str(name)))

    def _add_text(self, text: str, key: str, *, is_local: bool) -> None:
        expressions = [value or statement for value, statement in _BLOCK.findall(text)]
        if key in _EXPRESSIONS and not expressions:
            expressions = [text]
        self._add_expressions(expressions, is_file=False)
        self.words.update(_WORD.findall(text))
        self.names.update(_NAME.findall(text))
        if key in _EXPRESSIONS or (key in _NO_PATHS and not is_local):
            return
        pattern = as_pattern(text)
        if key == "src":
            self.paths.add(pattern)
            self._add_fetched(pattern)
        for word in {pattern, *re.split(r"""[\s='"]+""", pattern)}:
            if _is_path(word):
                self.paths.add(word)
        self.paths.update(re.findall(r"\bsrc=(\S+)", pattern))

    def _add_expressions(self, expressions: list[str], *, is_file: bool) -> None:
        if not expressions:
            return
        text = "\n".join(expressions)
        words = set(_WORD.findall(text))
        self.words |= words
        self.names.update(_NAME.findall(text))
        groups = {name or ANY for name in _GROUPS.findall(_MEMBERSHIP.sub("", text))}
        self.groups |= groups | ({ANY} if "inventory_hostnames" in words else set())
        self.fragments.update(_BY_NAME.findall(text.replace("ansible.builtin.", "")))
        if _ALL_GROUPS.search(text):
            self.traits.add(Trait.READS_GROUP_NAMES)
        if _PLAY_HOSTS.search(text):
            self.traits.add(Trait.READS_PLAY_HOSTS)
        if "merge_variables" in words:
            self.fragments.add("")
            self.of_others |= {ANY} if "groups" in words else set()
        if _DATA.search(text):
            self.traits.add(Trait.PARSES_DATA)
        if _PIPE.search(text):
            self._add_program(text)
        for match in _HOSTVARS.finditer(text):
            self._add_hostvars(match, words if is_file else {ANY}, groups)
        for expression in expressions:
            self.conditions.update(comparisons(expression))
            self.selections.update(selections(expression))
            for pattern in _strings(expression):
                self.paths.add(pattern)
                if "lookup" in expression:
                    self._add_fetched(pattern)

    def _add_hostvars(self, match: re.Match[str], nearby: set[str], groups: set[str]) -> None:
        """Add one use of ``hostvars``. Without a key, it may lead to the ``nearby`` words."""
        key = match["extracted"] or match[3]
        if key and re.match(r"""['"]\s*[~+%.]""", match.string[match.end() :]) and not is_fact(key):
            self.fragments.add(key)
            key, nearby = None, {ANY}
        keys = {key} if key else {ANY} if match["filter"] else nearby
        if match["host"] and _OWN_HOST.fullmatch(match["host"]):
            self.words |= set() if key else {ANY}
            return
        self.of_others |= keys
        if not match["host"] and not match["extracted"]:
            self.groups.add("all")
        if key and is_fact(key):
            self.groups_for_facts |= groups

    def _add_fetched(self, pattern: str) -> None:
        self.of_others.update(FETCHED + part for part in pattern.split("/"))

    def _add_program(self, text: str) -> None:
        self.traits.add(Trait.RUNS_LOCAL_PROGRAMS)
        if _GIT.search(text):
            self.traits.add(Trait.ASKS_GIT)

    def _add_task(self, task: Mapping[str, Any], *, is_local: bool) -> None:
        """Add the keywords and the module of a mapping that may be a task."""
        for key in task.keys() & _COMMANDS:
            self.traits.add(Trait.RUNS_COMMANDS)
            if is_local:
                self._add_program(str(task[key]))
        for key in task.keys() & {"with_pipe", "with_lines", "local_action"}:
            module = _arguments(task[key]).get("module") or str(task[key]).partition(" ")[0]
            if key != "local_action" or str(module).rpartition(".")[2] in _COMMANDS:
                self._add_program(str(task[key]))
        for key in task.keys() & {"include_role", "import_role"}:
            arguments = _arguments(task[key]) | _arguments(task.get("args"))
            self.roles.add(as_pattern(str(arguments.get("name") or arguments.get("role") or ANY)))
        if isinstance(task.get("vars"), Mapping):
            self.values.update(task["vars"])
        if task.get("run_once") not in (None, False):
            self.traits.add(Trait.RUNS_ONCE)
        if "variable_start_string" in task or "block_start_string" in task:
            self.traits.add(Trait.OWN_DELIMITERS)
        if is_local or not task.keys().isdisjoint(("fetch", "pause", "synchronize", "vars_prompt")):
            self.traits.add(Trait.USES_CONTROLLER)
        if not task.keys().isdisjoint(("with_vars", "with_varnames")):
            self.fragments.add("")
        if "with_inventory_hostnames" in task:
            self.groups.add(ANY)
        self._add_results(task)
        self._add_contacts(task)

    def _add_results(self, task: Mapping[str, Any]) -> None:
        """Add the variables, groups and files that a task creates."""
        if register := task.get("register"):
            self.assigned.update(register if isinstance(register, Mapping) else [str(register)])
        if "set_fact" in task:
            facts = _arguments(task["set_fact"])
            self.values.update(facts)
            self.assigned.update(ANY if "{{" in name else name for name in facts)
        if "include_vars" in task:
            self.traits.add(Trait.INCLUDES_VARIABLES)
            self.assigned.add(str(_arguments(task["include_vars"]).get("name", "")))
        if "fetch" in task:
            parts = as_pattern(str(_arguments(task["fetch"]).get("dest"))).split("/")
            self.assigned.update(FETCHED + part for part in parts if _is_path(part))
        if "group_by" in task:
            arguments = _arguments(task["group_by"])
            self._add_new_groups(arguments.get("key", ANY), arguments.get("parents"))
        if task.get("delegate_facts") and task.keys().isdisjoint(_GATHERING):
            self.traits.add(Trait.SETS_FOR_OTHERS)
        if not task.keys().isdisjoint(("read_csv", "with_csvfile", "with_ini")):
            self.traits.add(Trait.PARSES_DATA)
        if "add_host" in task:
            self.traits.update((Trait.ADDS_HOSTS, Trait.SETS_FOR_OTHERS))
            arguments = _arguments(task["add_host"])
            self._add_new_groups(*map(arguments.get, ("groups", "group", "groupname")))

    def _add_new_groups(self, *values: Any) -> None:
        for value in filter(None, values):
            for text in value if isinstance(value, list) else [value]:
                self.new_groups.update(part.strip() for part in as_pattern(str(text)).split(","))

    def _add_contacts(self, task: Mapping[str, Any]) -> None:
        loops = [value for key, value in task.items() if key == "loop" or key.startswith("with_")]
        targets = {
            _server_in(str(_arguments(task[module]).get(_CONNECTING[module], ""))): False
            for module in task.keys() & _CONNECTING.keys()
        }
        if task.get("delegate_to") and not _is_local(task):
            if task.keys().isdisjoint(_GATHERING):
                targets[str(task["delegate_to"])] = True
            else:
                self.groups_for_facts.update(filter(None, _GROUPS.findall(str(loops))))
        for target, is_delegation in targets.items():
            text = f"{target} {loops}"
            names = frozenset([*_NAME.findall(text), *_WORD.findall(text)])
            self.contacts.add(Contact(target, names, is_delegation, "when" in task, bool(loops)))


_FIELDS = [entry.name for entry in fields(Mentions)]


def as_pattern(text: str) -> str:
    """Return a text with ``*`` in the place of each template."""
    return _BLOCK.sub(ANY, _FOLDER.sub(r"<\1>", text)).strip()


def is_fact(name: str) -> bool:
    """Return whether a variable of another host is one that the machine reports."""
    return name.startswith("ansible_") and not _CONNECTION.fullmatch(name)


_CONNECTION = re.compile(
    r"ansible_(host|port|user|password|connection|(ssh|become|sudo|python_interp|private_key).*)"
    r"(?<!_public)(?<!_public_keytype)"
)


def variables_in(template: str) -> list[str]:
    return _WORD.findall(" ".join(value or text for value, text in _BLOCK.findall(template)))


def _server_in(text: str) -> str:
    """Return the part of a URL that names its server. Any other text stays as it is."""
    match = re.match(r"\w+://((?:\{\{.*?\}\}|[^/])*)", text)
    return match[1] if match else text


def _is_local(task: Mapping[str, Any]) -> bool:
    is_delegated = str(task.get("delegate_to")) in LOCAL_NAMES
    return is_delegated or "local_action" in task or task.get("connection") == "local"


def _is_path(word: str) -> bool:
    """Return whether a word has more than separators and templates, and can be a file's name."""
    return len(word) < 300 and "\n" not in word and bool(word.strip("*./ "))


def _arguments(value: Any) -> dict[str, Any]:
    if isinstance(value, Mapping):
        return {str(name): argument for name, argument in value.items()}
    pairs = re.findall(r"""(\w+)=("[^"]*"|'[^']*'|(?:\{\{.*?\}\}|\S)+)""", str(value))
    return {name: text.strip("'\"") for name, text in pairs}


def _strings(expression: str) -> Iterator[str]:
    """Yield the strings of an expression that could be paths, with ``*`` for what is joined."""
    for before, _, text, after in _STRING.findall(expression):
        pattern = as_pattern(text) + ANY * bool(after)
        if before and pattern.startswith("/"):
            yield from (f"<{name}>{pattern}" for name in FOLDERS if name in expression)
        elif _is_path(pattern):
            yield ANY * bool(before) + pattern
