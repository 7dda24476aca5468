"""Generate the plots of stories: the first services, and the edits that follow."""

import random
from dataclasses import dataclass, fields, replace

from tests.edits.settings import SETTINGS

VOLUMES = ("named", "shared", "external", "missing", "bound", "path", "disk", "sized")
"""The storages that lead to a volume which several services can mount."""

IMAGE_STORAGES = ("below", "above", "beside")
"""The storages in a ``VOLUME`` of the image, by its place relative to a mounted volume."""

STORAGES = (*VOLUMES, *IMAGE_STORAGES, "anonymous", "folder", "seeded", "none")
STORAGES += ("memory", "device", "program")
"""With "program", the image copies its program into a ``VOLUME`` above the one with the rows."""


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
    saves: bool = False


@dataclass(frozen=True, repr=False)
class Edit(_Short):
    """A method of ``Story``, with everything that any of them needs to choose.

    Parameters:
        kill: the number of events after which the command is killed, or 0.
        goes_on: the next edit follows without a second run of the killed command.
        follows: chooses among the ways that the output advises. With 0, it is not read, and with
            an even number, a dry run is read too.
    """

    action: str
    service: int = 0
    choice: int = 0
    setting: str = "environment.LEVEL"
    kind: Kind = Kind()
    kill: int = 0
    goes_on: bool = False
    follows: int = 0


# fmt: off
THEMES = {
    "settings": ("change", "change", "change", "unset", "touch_files", "depend", "fail"),
    "releases": ("roll_back", "rebuild", "move_tag", "switch_image", "check_out", "remove_stack",
                 "update_program"),
    "volumes": ("set_options", "set_options", "switch_data", "rename", "rename", "add", "drop"),
    "sharing": ("share", "share", "add_file", "add_stack", "rename", "scale", "drop"),
    "nodes": ("constrain", "constrain", "move", "move", "scale", "outage"),
    "names": ("rename_changed", "rename_file", "rename_stack"),
    "disks": ("freeze", "leave_memory", "lose_disk", "fill_disk"),
}
# fmt: on
ACTIONS = tuple(action for actions in THEMES.values() for action in actions)

_REDIS = Kind(closes_files=True, saves=True)
PITFALLS = [
    (([_REDIS], False), [Edit("rename_changed"), Edit("rename_file"), Edit("freeze")]),
    (([replace(_REDIS, storage="shared")], False), [Edit("rename_stack")]),
    (([Kind("memory")], False), [Edit("leave_memory"), Edit("change")]),
    (([Kind("program")], False), [Edit("rebuild")]),
    (([Kind("beside")], False), [Edit("change"), Edit("scale")]),
]
"""Plots with the edits that have once lost rows, or kept an old program, with exit code 0."""


def _plot(kind, *edits):
    return ([kind], False), list(edits)


_GLOBAL = Edit("change", choice=1, setting="deploy.mode")
HINTED = {
    "run": _plot(replace(_REDIS, node=1), Edit("change"), Edit("constrain", choice=1, follows=1)),
    "create_volume": _plot(Kind(), Edit("add", kind=Kind("missing"), follows=1)),
    "accept": _plot(_REDIS, Edit("change"), Edit("switch_data", follows=3)),
    "prune": _plot(Kind(), Edit("rename_changed")),
    "keep_in_files": _plot(Kind(), Edit("add_file", choice=1, follows=1)),
    "label": _plot(Kind("shared"), Edit("add_stack", follows=1)),
    "constrain": _plot(
        Kind(replicas=2, node=1), Edit("constrain", choice=9), Edit("change", follows=2)
    ),
    "name_volume": _plot(Kind(), Edit("add", kind=Kind("anonymous", replicas=2), follows=1)),
    "undo": _plot(Kind(), Edit("freeze"), Edit("constrain", choice=1, follows=1)),
    "renew": _plot(
        Kind("program", replicas=0),
        Edit("scale"),
        Edit("scale", choice=1),
        Edit("rebuild", follows=1),
        Edit("scale"),
    ),
    "rename_volume": _plot(_REDIS, Edit("set_options", follows=1)),
    "rename_service": _plot(_REDIS, replace(_GLOBAL, follows=1)),
    "remove_service": _plot(_REDIS, replace(_GLOBAL, follows=3)),
    "rollback": _plot(_REDIS, Edit("fail", choice=2, follows=1)),
    "gather": _plot(Kind(replicas=2), Edit("move", follows=3)),
    "start_without": _plot(Kind(), Edit("move"), Edit("outage", choice=2, follows=1)),
    "status": _plot(replace(_REDIS, storage="disk"), Edit("lose_disk")),
}
"""A plot for each kind of advice, by the name under which a story counts it."""


def generated(count, length, seed, actions=ACTIONS, without=()):
    """Return plots, each with the arguments of ``Story.tell``, without some edits and storages."""
    dice = _Dice(seed, without)
    return [(_beginning(dice), [_edit(dice, actions) for _ in range(length)]) for _ in range(count)]


class _Dice(random.Random):
    def __init__(self, seed, excluded):
        super().__init__(seed)
        self._excluded = excluded

    def choice(self, options):
        return super().choice([option for option in options if option not in self._excluded])


def _beginning(dice):
    """Return the first services, and whether the module docker_stack deploys them."""
    count = dice.choice((1, 2))
    if dice.random() < 0.25:
        storages = ("named", "shared", "bound", "anonymous", "program", *IMAGE_STORAGES)
        saves = dice.random() < 0.3
        kind = Kind(closes_files=saves, saves=saves)
        return [replace(kind, storage=dice.choice(storages)) for _ in range(count)], True
    return [_kind(dice) for _ in range(count)], False


def _kind(dice):
    mode = dice.choice(("replicated",) * 9 + ("global",) * 3 + ("replicated-job", "global-job"))
    storage = dice.choice(VOLUMES if "job" in mode else (*STORAGES, "named", "shared"))
    closes_files = dice.random() < 0.5
    return Kind(
        storage,
        mode,
        replicas=dice.choice((1, 1, 1, 1, 2)) if mode == "replicated" else 1,
        node=dice.choice((0, 0, 0, 0, 1, 2, 3, -2)),
        is_pulled=dice.random() < 0.5,
        closes_files=closes_files,
        saves=closes_files and dice.random() < 0.6,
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
        follows=dice.randint(1, 12) if dice.random() < 0.6 else 0,
    )
