"""The module file agrees with the reference."""

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from tests.differential import trees
from tests.differential.comparison import Example, compare, generated
from tests.differential.differences.files import DIFFERENCES, KNOWN
from tests.differential.folder import OWNERS, file, folder, link
from tests.differential.trees import FILES, FOLDERS, LINKS, MISSING, Rooted, Tree, mostly, paths

pytestmark = [pytest.mark.differential, pytest.mark.owners]

anything = paths(FILES, FOLDERS, LINKS, MISSING)
times = mostly(st.sampled_from(["201901020304.05", "now", "preserve"]), st.just("yesterday"))
flags = st.booleans()
relative = st.sampled_from(["f", "d", "../f", "to f", "nothing"])


def _state(state, path, **more):
    path = trees.with_slash(mostly(path, anything))
    return st.fixed_dictionaries({"path": path, **more}).map(
        lambda args: {**args, "state": state} if state else args
    )


requests = st.one_of(
    _state("absent", anything),
    _state("directory", paths(FOLDERS, MISSING, ("to d", "dangling")), recurse=flags),
    _state("file", paths(FILES, ("to f",))),
    _state("touch", anything),
    _state(None, paths(FILES, FOLDERS, LINKS)),
    _state("link", anything, src=anything | relative, force=mostly(st.just(True), flags)),
    _state("link", paths(MISSING, LINKS), src=paths(FILES, FOLDERS, LINKS)),
    _state("hard", anything, src=mostly(paths(FILES), anything), force=flags),
)
options = trees.options(
    **trees.PERMISSIONS, follow=flags, modification_time=times, access_time=times
)
examples = st.builds(
    lambda request, more, tree: Example("file", {**request, **more}, tree),
    requests,
    options,
    trees.trees,
)


def pinned(args):
    state = {"f": file(), "d": folder(0o3775), "d/f": file(), "to f": link("@/f")}
    return example(case=Example("file", args, state))


def returned(result):
    if result["check_mode"]:  # The reference omits most values then.
        return {}
    # The reference does not describe a link without a target.
    keys = ("src",) if result.get("state", "link") == "link" else ("src", *trees.PROPERTIES)
    values = {key: result.get(key) for key in keys}
    return {**values, "path": result.get("dest") or result["path"]}


@generated(100)
@given(case=examples)
@pinned({"path": "@/f/", "state": "absent"})
@pinned({"path": "@/f", "src": "@/new", "state": "link", "force": True, "group": "no such name"})
@pinned({"path": "@/new", "src": "@/f", "state": "link", "follow": False, "mode": "0999"})
@pinned({"path": "@/new", "src": "@/f", "state": "link", "follow": False, "owner": "no such name"})
@pinned({"path": "@/new", "src": "@/to f", "state": "hard"})
@pinned({"path": "@/d/", "state": "touch"})
@pinned({"path": "@/new", "state": "directory", "modification_time": "201901020304.05"})
@pinned({"path": "@/d", "recurse": True, "modification_time": "201901020304.05"})
@pinned({"path": "@/new", "src": "@/f", "state": "hard", "modification_time": "201901020304.05"})
@pinned({"path": "@/d", "mode": "u=rwx,g=rx,o="})
def test_file_agrees(machine, tmp_path, case):
    tree = Tree(tmp_path)
    compare(Rooted(machine, tree), tree, case, returned, KNOWN)


@pytest.mark.parametrize("difference", [d for d in DIFFERENCES if d.example.module == "file"])
def test_a_listed_difference_exists(machine, tmp_path, difference):
    tree = Tree(tmp_path)
    assert compare(Rooted(machine, tree), tree, difference.example, returned, KNOWN) is difference


@pytest.mark.root
def test_a_refused_hard_link_replaces_nothing(machine, world):
    world.reset({"f": file(), "d": folder(owner=OWNERS[-1]), "d/f": file(b"precious")})
    before = world.snapshot()
    args = {"path": world.path("d/f"), "src": world.path("f"), "state": "hard", "force": True}
    assert "become_user" in machine.provision("file", {**args, "mode": "0600"})["msg"]
    assert world.snapshot() == before
    assert machine.provision("file", {**args, "mode": "0644"})["changed"]


@generated(40)
@given(trees.symbolic_modes, st.sampled_from([file, folder]), st.integers(0, 0o7777))
def test_symbolic_modes_agree(machine, world, mode, kind, bits):
    if len(OWNERS) == 1:  # Only root can read the result of every mode.
        mode += ",u+r" if kind is file else ",u+rx"
    args = {"path": world.path("f"), "mode": mode}
    readable = bits | (0o400 if kind is file else 0o500)
    compare(machine, world, Example("file", args, {"f": kind(mode=readable)}))
