"""archive agrees with the reference, and removes nothing that is not in the finished archive."""

import bz2
import gzip
import io
import lzma
import tarfile
import zipfile
from dataclasses import replace

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from tests.differential.archive_inputs import Packing, trees
from tests.differential.comparison import Example, compare, generated
from tests.differential.differences.archive import DIFFERENCES
from tests.differential.folder import PAST, Folder, file, folder, link

pytestmark = pytest.mark.differential

PATHS = ("app", "app/", "conf", "run", "app/café.txt", "app/conf", "*", "app/*", "*/a.ini", "none")
PATTERNS = ("*.ini", "*conf*", "app/conf", "*/my file", "run", "*/conf/*")
DECOMPRESSORS = {b"\x1f\x8b": gzip.decompress, b"BZ": bz2.decompress, b"\xfd7": lzma.decompress}


def members(data):
    """Return the format of an archive and its members, or the content of a compressed file."""
    if data.startswith(b"PK"):
        with zipfile.ZipFile(io.BytesIO(data)) as archive:
            return "zip", {
                info.filename.rstrip("/"): (archive.read(info), info.external_attr >> 16)
                for info in archive.infolist()
            }
    decompress = DECOMPRESSORS.get(data[:2])
    kind, data = (data[:2], decompress(data)) if decompress else ("tar", data)
    if len(data) < tarfile.BLOCKSIZE:
        return kind, {"": (data,)}
    with tarfile.open(fileobj=io.BytesIO(data)) as archive:
        return kind, {info.name: (_data(archive, info), info.mode, info.uid) for info in archive}


def _data(archive, info):
    """Resolve hard links, because the order of a directory decides which name has the content."""
    if info.islnk() and info.linkname not in archive.getnames():
        return None
    return archive.extractfile(info).read() if info.isfile() or info.islnk() else info.linkname


class Source(Folder):
    """Has the tree in ``in``, and shows archives as their members."""

    def reset(self, state):
        tree = {
            f"in/{name}": entry._replace(content=f"in/{entry.content}")
            if entry.kind == "hard"
            else entry
            for name, entry in state.tree.items()
        }
        super().reset({"in": folder(), **tree, **({"out.x": file(b"old")} if state.exists else {})})

    def snapshot(self):
        entries = super().snapshot()
        for name, entry in entries.items():
            if entry.kind == "hard":  # so that removing one name does not change the other
                entries[name] = entries[entry.content]
            elif entry.kind == "file" and entry.mtime is None:
                entries[name] = entry._replace(kind="archive", content=members(entry.content))
        return entries


@st.composite
def packings(draw):
    tree = draw(trees(times=(PAST,)))
    args = draw(
        st.fixed_dictionaries(
            {
                "path": st.lists(st.sampled_from(PATHS), min_size=1, max_size=2, unique=True),
                "format": st.sampled_from(["gz", "zip", "tar", "bz2", "xz"]),
                "remove": st.booleans(),
            },
            optional={"force_archive": st.booleans(), "mode": st.just("0600")},
        )
    )
    if dest := draw(st.sampled_from([*["../out.x"] * 8, "app/out.x", None])):
        args["dest"] = dest
    selection = draw(st.sampled_from([None, None, "exclude_path", "exclusion_patterns"]))
    if selection:
        choices = PATHS if selection == "exclude_path" else PATTERNS
        args[selection] = [draw(st.sampled_from(choices))]
    return Packing(tree, args, exists=draw(st.booleans()))


def returned(result):
    return {key: result.get(key) for key in ("dest_state", "missing", "arcroot")}


def run(machine, tmp_path, case):
    world, args = Source(tmp_path), dict(case.args)
    for key in {"path", "exclude_path"} & set(args):
        args[key] = [world.path(f"in/{name}") for name in args[key]]
    if "dest" in args:
        args["dest"] = world.path(f"in/{args['dest']}".replace("in/../", ""))
    task = Example("archive", args, case)
    world.reset(case)
    before = world.snapshot()
    for _ in range(2):
        machine.provision("archive", args)
        assert_nothing_is_lost(before, world.snapshot(), task)
    return compare(machine, world, task, returned, DIFFERENCES)


def assert_nothing_is_lost(before, after, task):
    stored = {
        name: member[0]
        for entry in after.values()
        if entry.kind == "archive"
        for name, member in entry.content[1].items()
    }
    for name, entry in before.items():
        if name in after or entry.kind == "folder":
            continue
        copies = [data for end, data in stored.items() if f"/{name}".endswith(end and f"/{end}")]
        # zip and compressed files store what a link leads to.
        is_stored = bool(copies) if entry.kind == "link" else entry.content in copies
        assert is_stored, f"{name} was removed, but is not in the archive: {task}"


BRACKETS = Packing(
    {"a[1]": file(b"named"), "a1": file(b"other")}, {"path": ["a[1]"], "remove": True}
)


@generated(50)
@given(packings())
@example(BRACKETS)
@example(replace(BRACKETS, args={"path": ["a1"], "exclusion_patterns": ["a*"]}))
@example(
    Packing(
        {"app": folder(), "app/key": file(b"secret"), "app/run": file()},
        {"path": ["app"], "dest": "../out.x", "format": "zip", "exclusion_patterns": ["*/app/key"]},
    )
)
@example(
    Packing(
        {"app": folder(), "app/a": file(b"1"), "conf": link("app"), "run": file(b"2")},
        {"path": ["*"], "dest": "../out.x", "format": "gz", "remove": True},
    )
)
@example(
    Packing(
        {"app": folder(), "app/a": file(b"1"), "conf": link("app"), "run": file(b"2")},
        {"path": ["conf", "run"], "dest": "../out.x", "format": "gz", "remove": True},
    )
)
def test_archive_agrees(machine, tmp_path, case):
    run(machine, tmp_path, case)


@pytest.mark.parametrize("difference", DIFFERENCES, ids=lambda difference: difference.text[:40])
def test_a_listed_difference_still_exists(machine, tmp_path, difference):
    assert run(machine, tmp_path, difference.example) is difference
