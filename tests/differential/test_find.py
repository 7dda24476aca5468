"""find and stat agree with the reference. What find returns is often deleted by the next task."""

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from tests.differential import trees
from tests.differential.comparison import Example, compare, generated
from tests.differential.differences.find import DIFFERENCES, KNOWN
from tests.differential.folder import FUTURE, PAST, file
from tests.differential.trees import FILES, FOLDERS, LINKS, MISSING, Rooted, Tree, mostly, paths

pytestmark = [pytest.mark.differential, pytest.mark.owners]

flags = st.booleans()
logs = st.builds(
    file,
    st.sampled_from([b"one\ntwo\n", b"two\r\n", b"x" * 1024, b"gr\xc3\xbcn", b"gr\xfcn\ntwo"]),
    st.sampled_from([0o644, 0o600, 0o755]),
    owner=st.sampled_from([None, (4321, 4321)] if len(trees.OWNERS) > 1 else [None]),
    mtime=st.sampled_from([PAST, FUTURE]),
)
names = st.sampled_from(["a.log", "A.LOG", "d/a,b.log", ".hidden/é.log", "d/sub/deep/[x].log"])
states = st.builds(lambda tree, more: {**tree, **more}, trees.trees, st.dictionaries(names, logs))


def _lists(*items):
    item = st.sampled_from(items)
    return item | st.lists(item, max_size=2)


globs = _lists("*.log", "f", "*", "?", "[a-f]*", "*ü*", "to *", "f,*.log", "f, *.log", ".*", "")
regexes = _lists(r".*\.log$", "f", "^.$", "(?i)a", r"\w+ ", "log", "f,d", "")
selections = trees.options(patterns=globs, excludes=globs) | trees.options(
    patterns=regexes, excludes=regexes
).map(lambda args: {**args, "use_regex": True})
filters = trees.options(
    file_type=st.sampled_from(["any", "file", "directory", "link"]),
    hidden=flags,
    follow=flags,
    depth=st.integers(-1, 3),
    age=mostly(st.sampled_from(["1d", "-1w", "3600", "2H", "-9000w"]), st.just("1y")),
    size=mostly(st.sampled_from(["1", "-4", "1k", "-1K", "0", "4b", "1m"]), st.just("1kb")),
    contains=st.sampled_from(["two", "^two$", "wo", ".*ü", r"one\ntwo", "one$", ""]),
    read_whole_file=flags,
    encoding=st.sampled_from(["utf-8", "latin-1"]),
    mode=st.sampled_from(["0644", "600", "u=rw,go=r", "o=r", "a+X", "0", ""]),
    exact_mode=flags,
    get_checksum=flags,
    limit=st.sampled_from([1000, -1]),
)
roots = paths(("", "", "d", "d/", "./d", "d//sub", "to d", "new", "f"))
searches = st.builds(
    lambda root, recurse, selection, more, state: Example(
        "find", {"paths": root, "recurse": recurse, **selection, **more}, state
    ),
    roots | st.lists(roots, min_size=1, max_size=2),
    flags,
    selections,
    filters,
    states,
)
stats = st.builds(
    lambda path, more, state: Example("stat", {"path": path, **more}, state),
    trees.with_slash(paths(FILES, FOLDERS, LINKS, MISSING, ("a.log", "f/x"))),
    trees.options(
        follow=flags,
        get_checksum=flags,
        get_mime=flags,
        get_attributes=flags,
        checksum_algorithm=st.sampled_from(["md5", "sha256"]),
    ),
    states,
)
VOLATILE = ("atime", "ctime", "mtime", "inode", "version")


def _stable(properties):
    return {key: key in VOLATILE or value for key, value in properties.items()}


def returned(result):
    if "stat" in result:
        properties = _stable(result["stat"])
        properties.pop("disk_usage_bytes", None)  # The reference has it only since 2.21.
        return properties
    return {
        **{entry["path"]: _stable(entry) for entry in result["files"]},
        "matched": result["matched"],
        "skipped_paths": sorted(result["skipped_paths"]),
    }


def agree(machine, folder, case):
    tree = Tree(folder)
    return compare(Rooted(machine, tree), tree, case, returned, KNOWN)


@pytest.mark.parametrize("difference", DIFFERENCES)
def test_a_listed_difference_exists(machine, tmp_path, difference):
    assert agree(machine, tmp_path, difference.example) is difference


@generated(50)
@given(case=searches)
@example(case=Example("find", {"paths": "@/", "file_type": "any", "contains": ""}, {"f": file()}))
def test_find_agrees(machine, tmp_path, case):
    agree(machine, tmp_path, case)


@generated(15)
@given(case=stats)
def test_stat_agrees(machine, tmp_path, case):
    agree(machine, tmp_path, case)
