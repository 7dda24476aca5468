"""The trees that tests pack, and those that they unpack over."""

import posixpath
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from hypothesis import strategies as st

from tests.differential.folder import OWNERS, Entry, file, folder, link

FOLDERS = ("app", "app/conf", "app/é d", "conf")
NAMES = (*FOLDERS, "app/conf/a.ini", "app/café.txt", "app/é d/my file", "conf/a.ini", "run")


@dataclass(frozen=True)
class Unpacking:
    """An archive, the content of ``dest``, and the task's other arguments.

    Parameters:
        kind: the archive's suffix.
        layout: ``names`` packs each entry by name, ``no folders`` all but the folders, and ``dot``
            packs ``.`` with tar.
        top_mode: the mode of ``.`` in the archive.
    """

    kind: str
    packed: Mapping[str, Entry]
    present: Mapping[str, Entry]
    args: Mapping[str, Any]
    layout: str = "names"
    top_mode: int = 0o755

    @property
    def names(self) -> list[str]:
        files = [name for name, entry in self.packed.items() if entry.kind != "folder"]
        return sorted(files if self.layout == "no folders" and files else self.packed)


@dataclass(frozen=True)
class Packing:
    """A tree, the task's arguments with paths relative to it, and whether ``out.x`` exists."""

    tree: Mapping[str, Entry]
    args: Mapping[str, Any]
    exists: bool = False


@st.composite
def trees(draw, times):
    """Generate entries of `NAMES`. Most have the kind that their name suggests."""
    tree = {}
    for name in NAMES:
        parent = posixpath.dirname(name)
        if parent and tree.get(parent, file()).kind != "folder":
            continue
        usual = "folder" if name in FOLDERS else "file"
        kind = draw(st.sampled_from([*[usual] * 10, None, None, "link", "hard", "file", "folder"]))
        more = {"owner": draw(st.sampled_from(OWNERS)), "mtime": draw(st.sampled_from(times))}
        files = [other for other, entry in tree.items() if entry.kind == "file"]
        if kind == "folder":
            tree[name] = folder(draw(st.sampled_from([0o755, 0o700, 0o775])), **more)
        elif kind == "link":
            target = draw(st.sampled_from(["run", "nowhere", "app/conf"]))
            tree[name] = link(posixpath.relpath(f"/{target}", f"/{parent}"), mtime=more["mtime"])
        elif kind == "hard" and files:
            tree[name] = Entry("hard", draw(st.sampled_from(files)))
        elif kind:
            content = draw(st.sampled_from([b"one", b"two", b"", b"longer\n"]))
            tree[name] = file(content, draw(st.sampled_from([0o644, 0o600, 0o755])), **more)
    return tree
