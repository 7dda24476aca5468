"""Whatever is saved can be restored, as a whole and each source alone."""

import os
import stat
import struct
from contextlib import suppress
from functools import partial

import pytest
from hypothesis import HealthCheck, given
from hypothesis import strategies as st

from provision.agent.cluster import data, data_packing
from tests.examples import IS_FULL_SIZE, examples
from tests.unit.agent.cluster.data_node import Node

pytestmark = pytest.mark.scaled

NAMES = [b"a", b"a.b", b"-v", b" *[a]? ", b"new\nline", b"\\n: '\"", b"\xff\xc3\xa9", b"L" * 255]
NAMES += [data.REMOVED.encode()]
ACL = struct.pack("<I" + "HHi" * 5, 2, 1, 7, -1, 2, 5, 4321, 4, 5, -1, 16, 5, -1, 32, 0, -1)


def append(path, content, hole=0):
    if path.is_file() or not path.exists():
        path.touch()
        os.truncate(path, path.stat().st_size + hole)
        with path.open("ab") as file:
            file.write(content)


CREATIONS = {
    "folder": lambda path, other: (path.mkdir(), append(path / "a", os.fsencode(path))),
    "empty folder": lambda path, other: path.mkdir(),
    "file": lambda path, other: append(path, os.fsencode(other)),
    "sparse": lambda path, other: append(path, b"end", 1 << 17),
    "hard link": lambda path, other: os.link(other, path, follow_symlinks=False),
    "relative link": lambda path, other: path.symlink_to(os.path.relpath(other, path.parent)),
    "absolute link": lambda path, other: path.symlink_to(other),
    "fifo": lambda path, other: os.mkfifo(path),
    "socket": lambda path, other: os.mknod(path, stat.S_IFSOCK | 0o600),
    "rename": lambda path, other: other.rename(path),
    "nothing": lambda path, other: None,
}
EDITS = {
    "append": lambda path: append(path, bytes(1024)),
    "mode": lambda path: path.chmod(0o3750),
    "owner": lambda path: os.chown(path, 3_000_000, 7),
    "time": lambda path: os.utime(path, ns=(0, 1_234_567_890_000_000_001)),
    "early time": lambda path: os.utime(path, ns=(0, -86_400_000_000_000)),
    "xattr": lambda path: os.setxattr(path, "user.a=%", b"\0\xff\n"),
    "acl": lambda path: os.setxattr(path, "system.posix_acl_access", ACL),
    "default acl": lambda path: os.setxattr(path, "system.posix_acl_default", ACL),
}
numbers = st.integers(0, 40)
actions = st.sampled_from([*CREATIONS, *EDITS, "hard link", "hard link", "rename", "folder"])
changes = st.tuples(actions, numbers, numbers, st.none() | st.sampled_from(NAMES))


def walk(folder):
    for path in sorted(folder.iterdir()):
        yield path
        if data.is_folder(str(path)):
            yield from walk(path)


def pick(choices, number):
    return choices[number % len(choices)]


def change(root, fixed, steps):
    """Apply the steps that are possible. Without a name, a step replaces a file."""

    def is_free(path):
        return not any(own.is_relative_to(path) for own in fixed)

    for action, first, second, name in steps:
        paths = list(walk(root))
        path, other = pick(paths, first), pick(paths, second)
        with suppress(OSError):
            if action in EDITS:
                EDITS[action](pick([path for path in paths if not path.is_symlink()], first))
                continue
            if name:
                path = pick([p for p in paths if data.is_folder(str(p))], first) / os.fsdecode(name)
            if is_free(path) and (action != "rename" or is_free(other)):
                data.remove(str(path))
                CREATIONS[action](path, other)


@examples(100 if IS_FULL_SIZE else 20, suppress_health_check=list(HealthCheck))
@given(
    tree=st.lists(changes, min_size=8, max_size=30),
    mounts=st.lists(st.tuples(st.sampled_from(["path", "link", "volume"]), numbers), max_size=3),
    during=st.lists(st.lists(changes, max_size=6), min_size=3, max_size=3),
)
def test_a_restore_gives_the_files_at_the_pause(tmp_path_factory, tree, mounts, during):
    with pytest.MonkeyPatch.context() as patch:
        node = Node(tmp_path_factory.mktemp("tree"), patch)
        patch.setattr(data_packing, "_BLOCK", 300)
        node.sh("mkdir -p srv/x/a srv/y; cd srv; echo 1 > x/a/a; echo 2 > x/b; ln x/a/a y/a")
        root = node.root / "srv"
        sources, fixed = [root / "x"], [root / "x", root / "y"]
        change(root, fixed, tree)
        paths = [p for p in walk(root) if not p.is_symlink() and (p.is_dir() or p.is_file())]
        for number, (kind, choice) in enumerate(mounts):
            fixed.append(source := pick(paths, -choice))
            if kind == "link":
                (source := node.root / f"link{number}").symlink_to(fixed[-1])
            elif kind == "volume" and source.is_dir():
                data.create(source := f"volume{number}", {}, str(fixed[-1]))
            sources.append(source)
        first, second, last = (partial(change, root, fixed, steps) for steps in during)
        # The first pass runs tar twice if there is more than folders.
        has_files = any(not p.is_dir() and not p.is_socket() for p in walk(root / "x"))
        archive = node.pack(*sources, tar=[first, second][: 1 + has_files], pause=[last])
        node.require_restorable(archive, *sources)
