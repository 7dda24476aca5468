"""Generate the plots of stories: the first services, and the edits that follow."""

import random
from dataclasses import dataclass, fields

from tests.edits.settings import SETTINGS

VOLUMES = ("named", "shared", "external", "missing", "bound", "path")
"""The storages that lead to a volume which several services can mount."""

IMAGE_STORAGES = ("below", "above", "beside")
"""The storages in a ``VOLUME`` of the image, by its place relative to a mounted volume."""

STORAGES = (*VOLUMES, *IMAGE_STORAGES, "anonymous", "folder", "seeded", "none")


class _Short:
    """Print only the fields that differ from their defaults, as a test would write them."""

    def __repr__(self):
        values = {field: getattr(self, field.name) for field in fields(self)}
        first, *others = values
        changed = (f"{f.name}={values[f]!r}" for f in others if values[f] != f.default)
        return f"{type(self).__name__}({', '.join([repr(values[first]), *changed])})"


@dataclass(frozen=True, repr=False)
class Kind(_Short):
    """How a new service begins. ``node`` is the number in its constraint; a negative one is out."""

    storage: str = "named"
    mode: str = "replicated"
    replicas: int = 1
    node: int = 0
    is_pulled: bool = False
    closes_files: bool = False


@dataclass(frozen=True, repr=False)
class Edit(_Short):
    """A method of ``Story``, with everything that any of them needs to choose.

    Parameters:
        kill: the number of events after which the command is killed, or 0.
        goes_on: the next edit follows without a second run of the killed command.
    """

    action: str
    service: int = 0
    choice: int = 0
    setting: str = "environment.LEVEL"
    kind: Kind = Kind()
    kill: int = 0
    goes_on: bool = False


# fmt: off
THEMES = {
    "settings": ("change", "change", "change", "unset", "touch_files", "depend", "fail"),
    "releases": ("roll_back", "rebuild", "move_tag", "switch_image", "check_out", "remove_stack"),
    "volumes": ("set_options", "set_options", "switch_data", "rename", "rename", "add", "drop"),
    "sharing": ("share", "share", "add_file", "add_stack", "rename", "scale", "drop"),
    "nodes": ("constrain", "constrain", "move", "move", "scale", "outage"),
}
# fmt: on
ACTIONS = tuple(action for actions in THEMES.values() for action in actions)


def generated(count, length, seed, actions=ACTIONS):
    """Return plots, each with the arguments of ``Story.tell``."""
    dice = random.Random(seed)
    return [(_beginning(dice), [_edit(dice, actions) for _ in range(length)]) for _ in range(count)]


def _beginning(dice):
    """Return the first services, and whether the module docker_stack deploys them."""
    count = dice.choice((1, 2))
    if dice.random() < 0.25:
        storages = ("named", "shared", "bound", "anonymous", *IMAGE_STORAGES)
        return [Kind(dice.choice(storages)) for _ in range(count)], True
    return [_kind(dice) for _ in range(count)], False


def _kind(dice):
    mode = dice.choice(("replicated",) * 9 + ("global",) * 3 + ("replicated-job", "global-job"))
    storage = dice.choice(VOLUMES if "job" in mode else (*STORAGES, "named", "shared"))
    return Kind(
        storage,
        mode,
        replicas=dice.choice((1, 1, 1, 1, 2)) if mode == "replicated" else 1,
        node=dice.choice((0, 0, 0, 0, 1, 2, 3, -2)),
        is_pulled=dice.random() < 0.5,
        closes_files=dice.random() < 0.4,
    )


def _edit(dice, actions):
    action = dice.choice(actions)
    is_killed = dice.random() < 0.2
    return Edit(
        action,
        service=dice.randrange(6),
        choice=dice.randrange(60),
        setting=dice.choice(sorted(SETTINGS)) if action in ("change", "unset") else Edit.setting,
        kind=_kind(dice) if action == "add" else Edit.kind,
        kill=dice.randint(1, 12) if is_killed else 0,
        goes_on=is_killed and dice.random() < 0.5,
    )
