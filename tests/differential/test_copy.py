"""copy and template agree with the reference, including their parts on the controller."""

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from tests.differential import trees
from tests.differential.comparison import Example, compare, generated
from tests.differential.differences.files import DIFFERENCES, KNOWN
from tests.differential.folder import OWNERS, file, folder, link
from tests.differential.tasks import local_tasks
from tests.differential.trees import FILES, FOLDERS, LINKS, MISSING, Rooted, Tree, mostly, paths

pytestmark = [pytest.mark.differential, pytest.mark.owners]

flags = st.booleans()
dests = trees.with_slash(paths(FILES, FOLDERS, LINKS, MISSING))
sources = mostly(paths(FILES, ("to f",)), paths(("dangling", "new")))
options = trees.options(
    **{**trees.PERMISSIONS, "mode": trees.modes | st.just("preserve")},
    force=flags,
    follow=flags,
    backup=flags,
    directory_mode=trees.modes,
    validate=mostly(st.sampled_from(["test -f %s", "grep -q one %s"]), st.just("true")),
)


def _examples(module, states=trees.trees, more=options, **args):
    return st.builds(
        lambda request, more, tree: Example(module, {**request, **more}, tree),
        st.fixed_dictionaries(args),
        more,
        states,
    )


remote_files = _examples("copy", src=sources, dest=dests, remote_src=st.just(True))
contents = st.sampled_from(["one\n", "", "grün\r\n", " two "])
sent_files = _examples("copy", src=sources, dest=dests) | _examples(
    "copy", content=contents, dest=mostly(paths(FILES, LINKS, MISSING), dests)
)

# The folder "old/d" is an earlier copy of "d".
folder_states = st.builds(
    lambda tree, old: {**tree, **{f"old/d/{name}": entry for name, entry in old.items()}},
    trees.trees,
    st.dictionaries(st.sampled_from(["f", "up", "extra"]), trees.files)
    | st.dictionaries(st.sampled_from(["f", "sub"]), trees.files | trees.folders),
)
FOLDER_SOURCES = ("@/d", "@/d/", "@/d/sub", "@/d/sub/", "@/empty", "@/to d/")
folder_args = {
    "states": folder_states,
    "more": trees.options(
        **{**trees.PERMISSIONS, "mode": trees.modes | st.just("preserve")},
        force=flags,
        local_follow=flags,
        directory_mode=trees.modes,
    ),
    "src": st.sampled_from(FOLDER_SOURCES),
    "dest": mostly(paths(("old", "old/d", "old/d/", "new", "new/", "no/new")), paths(("f",))),
}
remote_folders = _examples("copy", **folder_args, remote_src=st.just(True))
sent_folders = _examples("copy", **folder_args)

pieces = st.sampled_from(
    [
        *("text", "é", " ", "\t", "\n", "\n", "\r\n", "{# note #}", "[% word %]"),
        *("{{ word }}", "{{ lines }}", "{{ dos }}", "{{ numbers }}", "{{- word -}}", "{{ none }}"),
        "{% if word %}\n  yes\n  {% endif %}",
        "  {% for n in numbers %}\n{{ n }}\n{%+ endfor %}\n",
        "{% raw %}\n{{ x }}{% endraw %}",
    ]
)
headers = mostly(
    st.just(""),
    st.sampled_from(
        [
            "#jinja2: trim_blocks: False\n",
            "#jinja2:lstrip_blocks:True\r\n",
            "#jinja2: newline_sequence: '\\r\\n'\n",
        ]
    ),
)
templates = st.builds(
    lambda header, body, old, more: Example(
        "template",
        {"src": "@/t.j2", "dest": "@/out", **more},
        {"t.j2": file((header + "".join(body)).encode(), 0o750), **old},
    ),
    headers,
    st.lists(pieces, max_size=6),
    st.dictionaries(st.just("out"), trees.files),
    trees.options(
        newline_sequence=st.sampled_from(["\n", "\r\n", "\r", "\\r\\n"]),
        trim_blocks=flags,
        lstrip_blocks=flags,
        output_encoding=mostly(
            st.sampled_from(["utf-8", "latin-1", "utf-16"]), st.sampled_from(["ascii", "none"])
        ),
        variable_start_string=st.just("[%"),
        mode=st.sampled_from(["preserve", "0600"]),
        force=flags,
        backup=flags,
    ).map(
        lambda args: (
            {**args, "variable_end_string": "%]"} if "variable_start_string" in args else args
        )
    ),
)


@pytest.fixture(scope="module")
def tasks(tmp_path_factory):
    with local_tasks(tmp_path_factory.mktemp("tasks")) as tasks:
        yield tasks


def returned(result):
    """Select the values of a file that was written. For others, the reference's keys vary."""
    if result["check_mode"] or not (result["changed"] and result.get("md5sum")):
        return {}
    values = {key: result.get(key) for key in (*trees.PROPERTIES, "dest", "checksum", "md5sum")}
    return {**values, "backup_file": bool(result.get("backup_file"))}


def agree(tools, parent, case):
    tree = Tree(parent)
    # For a folder, the reference returns the values of whatever it copied last.
    is_folder = case.args.get("src") in FOLDER_SOURCES
    values = (lambda result: {}) if is_folder else returned
    return compare(Rooted(tools, tree), tree, case, values, KNOWN)


@pytest.mark.parametrize("difference", [d for d in DIFFERENCES if "dest" in d.example.args])
def test_a_listed_difference_exists(tasks, tmp_path, difference):
    assert agree(tasks, tmp_path, difference.example) is difference


def pinned(module, args, **state):
    return example(case=Example(module, {"src": "@/f", "dest": "@/new", **args}, state))


@generated(50)
@given(case=remote_files | remote_folders)
@pinned("copy", {"remote_src": True}, f=file(b"keeps its time"))
@pinned("copy", {"remote_src": True, "follow": True}, f=file(mode=0o755), new=link("nothing"))
@pinned("copy", {"remote_src": True, "src": "@/d/", "directory_mode": "rw-"}, **{"d/f": file()})
def test_copies_on_the_node_agree(machine, tmp_path, case):
    agree(machine, tmp_path, case)


@generated(12)
@given(case=sent_files | sent_folders)
@pinned("copy", {"force": False}, f=file(), new=link("nothing"))
@pinned("copy", {"backup": True}, f=file(b"x"), new=file(mode=0o4755, owner=OWNERS[-1]))
@pinned("copy", {"src": "@/d/"}, **{"d/f": file(), "d/up": link("nothing")})
@pinned("copy", {"src": "@/e", "dest": "@/f"}, e=folder(), f=file())
@pinned("copy", {"src": "@/d", "force": False}, **{"d/f": file(), "new/d/f": folder()})
def test_copies_from_the_controller_agree(tasks, tmp_path, case):
    agree(tasks, tmp_path, case)


@pytest.mark.parametrize("others", [{}, {"d/g": file()}], ids=["alone", "in a batch"])
def test_a_file_of_a_folder_is_not_put_into_a_folder_of_its_name(tasks, world, others):
    world.reset({"d/f": file(), "new/f": folder(), **others})
    before = world.snapshot()
    result = tasks.provision("copy", {"src": world.path("d/"), "dest": world.path("new")})
    assert "new/f is a directory, not a file" in result["msg"]
    assert world.snapshot() == before


@generated(10)
@given(case=templates)
@pinned("template", {"newline_sequence": "\r\n"}, f=file(b"{{ dos }}\n{{ lines }}\n"))
@pinned("template", {"newline_sequence": "\r"}, f=file(b"{% if word %}\nx\n{% endif %}\n\n"))
@pinned("template", {"newline_sequence": "\r\n"}, f=file(b"{% if word %}x{% endif %}\n"))
@pinned("template", {"output_encoding": "ascii"}, f=file(b"{{ word }}"))
@pinned("template", {}, f=file(b"plain text\r\n"))
def test_templates_agree(tasks, tmp_path, case):
    agree(tasks, tmp_path, case)
