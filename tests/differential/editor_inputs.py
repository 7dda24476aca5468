"""Generate files for the modules that edit text, and run examples on them.

Paths in the arguments are relative to the test's folder until `check` runs the example.
"""

import dataclasses
import re

from hypothesis import strategies as st

from tests.differential.comparison import Example, compare
from tests.differential.differences import editor_relatives, editors, editors_ini
from tests.differential.folder import OWNERS, Folder, file, folder, link
from tests.differential.rephrasing import Rephrasing

DIFFERENCES = (*editors.DIFFERENCES, *editors_ini.DIFFERENCES, *editor_relatives.DIFFERENCES)
REPHRASED = ("_more_patterns", "_other_encoding")
"""The differences that `Rephrasing` removes, so that they must explain nothing."""

PATH_PARAMS = ("path", "src", "dest", "sysctl_file")


class FolderWithBackups(Folder):
    """Removes the backups of a run, because those of the next one may get the same name."""

    def snapshot(self):
        entries = super().snapshot()
        for backup in list(self.root.rglob("*~")):
            backup.unlink()
        return entries


def one(*values):
    return st.sampled_from(values)


@st.composite
def sometimes(draw, **args):
    """Return these arguments in about every fourth example, and otherwise none."""
    return draw(st.fixed_dictionaries(args)) if draw(one(False, False, False, True)) else {}


def flag(name):
    return sometimes(**{name: st.just(True)})


@st.composite
def texts(draw, lines):
    """Join some of the lines with one kind of line end or a mixture. The last may be missing."""
    ends = draw(one(*[(b"\n",)] * 5, (b"\r\n",), (b"\n", b"\r\n", b"\r")))
    parts = []
    for line in draw(st.lists(one(*lines), max_size=8)):
        parts += [line if isinstance(line, bytes) else line.encode(), draw(one(*ends))]
    return b"".join(parts if draw(one(True, True, True, False)) else parts[:-1])


@st.composite
def places(draw, module, args, contents, create=False):
    """Return an example whose path is mostly a file, and sometimes anything else."""
    entry = file(draw(contents), draw(one(0o644, 0o600)), owner=draw(one(*OWNERS)))
    path, state = draw(
        one(
            *[("f", {"f": entry})] * 16,
            ("f", {"d/real": entry, "f": link("d/real")}),
            ("f", {"f": entry, "twin": file()._replace(kind="hard", content="f")}),
            ("f", {}),
            ("new/folder/f", {}),
            ("f", {"f": link("missing")}),
            ("f", {"f": folder()}),
        )
    )
    args = {**args, "path": path, **draw(flag("backup"))}
    if create:
        args["create"] = draw(one(True, True, False))
    owners = ({"owner": str(ids[0]), "group": str(ids[1])} for ids in OWNERS if ids)
    args |= draw(one(*[{}] * 12, {"mode": "0600"}, {"mode": "u+x,o-r"}, *owners))
    return Example(module, args, state)


def check(machine, world, example, literally=False):
    """Compare the tools. Return the known difference that explains the example, if any.

    Parameters:
        literally: do not rephrase input that only provision accepts.
    """
    args = {
        name: world.path(value) if name in PATH_PARAMS else value
        for name, value in example.args.items()
    }
    example = dataclasses.replace(example, args=args)
    world = FolderWithBackups(world.root.parents[3])
    if literally:
        return compare(machine, world, example, _returned, DIFFERENCES)
    known = [item for item in DIFFERENCES if item.explains.__name__ not in REPHRASED]
    return compare(Rephrasing(machine, world.root), world, example, _returned, known)


def _returned(result):
    return {
        # Only Ansible quotes the pattern that did not match.
        "msg": re.sub(r"(?s)(?<=the given file):.*", "", result.get("msg", "")),
        "found": result.get("found", 0),
        "rc": result.get("rc"),
        "checksum": result.get("checksum"),
        "backups": [key for key in ("backup", "backup_file") if result.get(key)],
    }
