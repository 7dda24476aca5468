"""Read the advice in a command's output, from nothing but the printed text.

A hint, or what a warning says after its first semicolon, offers one or more ways. Each is a list of
steps. Advice that cannot be read fails the story, so that no new hint goes untested.
"""

import re
from dataclasses import dataclass

STEPS = {
    "create_volume": r"`provision (?:--cluster \S+ )?(ssh \S+ sudo docker volume create \S+)`",
    "run": r"`provision (?:--cluster \S+ )?([^`]+)`",
    "accept": r"add --delete-volumes",
    "prune": r"(?:add|with) --prune",
    "keep_in_files": r"keep \S+ in the files",
    "label": r"add the label `provision.data: (\w+)`",
    "constrain": r"constrain it to its nodes",
    "name_volume": r"give the volume a name|mount a (?:new )?named volume at",
    "undo": r"undo the edit|mount \S+ (?:at \S+ )?again|let it run on that node",
    "renew": r"add the label `provision.renew: (\S+)`",
    "rename_volume": r"give the volume another name",
    "rename_service": r"give the service another name",
    "remove_service": r"remove the service first",
}
"""The pattern of each step, by the method of ``Reader`` that takes it. A deployment comes last."""

_REMARKS = (
    # These only explain.
    "^if this is a rename(, mount .*)?$",
    "hostname may contain the domain",
    "was rolled back to its previous version",
    # The story is sure of its names, and does these things by itself.
    "did you mean|check its name|constrain it to (?!its)|if both may write, deploy files",
    "keep one replica|restore deploy.mode|rename or add one service per deployment",
    "add `provision.compose: 1`",  # Like the edit `change`, it replaces the tasks.
    "repeat this command when it is back|push its build again first",
    "change them, and deploy it|correct the cause",
    "stop them, and run the same command again|mount that disk",
    # No story has a shared device, a program with a configuration, or a loss that nobody foresaw.
    "if all nodes reach that device|mount the device on the node",
    "mount the volume that stays behind",
    "to use them, mount|deploy it as",  # No new service wants the rows of a removed one.
    "add :ro|add the label `provision.seed",  # The mounts of the setting `volumes` have no rows.
)

_MESSAGE = re.compile(
    r"^(?:dry run: )?(warning|error): (.*)((?:\n(?:  |last log lines).*)*)(?:\nhint: (.*))?",
    re.MULTILINE,
)
_BETWEEN_WAYS = re.compile(r"; |, or (?=else |add |remove )|, (?=give the service)|\. ")
_STEP = re.compile("|".join(f"(?P<{name}>{pattern})" for name, pattern in STEPS.items()))


@dataclass(frozen=True)
class Step:
    name: str
    arguments: tuple[str, ...]


@dataclass(frozen=True)
class Way:
    """One way out of a problem. ``details`` are the indented lines below the problem."""

    problem: str
    details: str
    text: str
    steps: tuple[Step, ...]


def ways_in(output):
    """Return the ways that the warnings and errors of an output offer."""
    ways, messages = [], _MESSAGE.findall(output)
    assert output.count("\nhint: ") == sum(bool(hint) for *_, hint in messages), "a hint is unread"
    for severity, line, details, hint in messages:
        problem, advice = line, hint
        if severity == "warning" or "cannot change the mode" in line:
            problem, _, advice = line.partition("; ")
        for text in filter(None, _BETWEEN_WAYS.split(advice)):
            if steps := tuple(map(_step, _STEP.finditer(text))):
                ways.append(Way(problem, details, text, steps))
            else:
                assert re.search("|".join(_REMARKS), text), f"no story can follow this: {text}"
    return ways


def _step(match):
    return Step(match.lastgroup, re.fullmatch(STEPS[match.lastgroup], match[0]).groups())
