"""lineinfile, blockinfile, replace and ini_file agree with the reference."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.differential.comparison import Example, generated
from tests.differential.editor_inputs import DIFFERENCES, check, flag, one, places, sometimes, texts
from tests.differential.folder import file

pytestmark = [pytest.mark.differential, pytest.mark.owners]

LINES = (
    *("a=1", "a=1", "a=2", "b=2", "#a=0", " a=1", "a=1 ", "", " ", "EOF", "10.0.0.1 node1"),
    *("é=1", "café", b"caf\xe9", "a=1\fb=2", "a=1\u2028b=2", "a=1\x85", "\xa0", "\ufeffa=1"),
)
PATTERNS = (
    *("^a=", "^a=1$", "a", "^#?b", "=", r"^(\w+)=(\d)", r"^(\w+)$", r"^(.*)=(?P<v>.*)$", "^$"),
    *(r"\snode1\s", r"^\s+$", r"1[^0-9]", r"1\n", r"(\s*)\Z", r"\d\r?$", "^.=", "[éè]", "(?i)É"),
    *("(?i)^A", r"\bcaf\b", "nowhere", "", "^a|^b", r"(?m)^a=1$", r"(?m)1\nb", "(?s)1."),
)
BAD_PATTERNS = ("(", r"(?u)^\w=", r"\u00e9")
patterns = one(*PATTERNS * 2, *BAD_PATTERNS)
anchors = st.one_of(
    st.just({}),
    st.dictionaries(
        one("insertafter", "insertbefore"),
        st.one_of(patterns, patterns, one("BOF", "EOF")),
        min_size=1,
        max_size=1,
    ),
)
validate = sometimes(validate=one("true %s", "grep -q a=1 %s", "test -s %s", "true"))


@st.composite
def lineinfile(draw):
    args = {
        "line": draw(one(*LINES[:13], "new", "new", "a=1\n", "a=1\r", "x\ny", r"\1=9", "\\d")),
        **draw(anchors),
        **draw(flag("firstmatch")),
        **draw(validate),
    }
    match draw(one("regexp", "regexp", "backrefs", "search_string", "line")):
        case "regexp":
            args["regexp"] = draw(patterns)
        case "backrefs":
            line = draw(one(r"\1=9", r"\g<0>", r"#\g<0>", r"\g<v>é", r"a\tb", "a=1", r"\1\1"))
            regexp = draw(one(*(pattern for pattern in PATTERNS if ")" in pattern)))
            args |= {"backrefs": True, "regexp": regexp, "line": line}
        case "search_string":
            args["search_string"] = draw(one("a=", "1\n", "é", ".", "", "1\r", "nowhere"))
    args["state"] = draw(one("present", "present", "absent"))
    return draw(places("lineinfile", args, texts(LINES), create=True))


@st.composite
def blockinfile(draw):
    args = {
        "block": draw(one("x", "x\n", "x\ny\n\n", "é\r\ny", "\n", "", r"\1 \n", "a=1\fb")),
        "state": draw(one("present", "present", "present", "absent")),
        **draw(anchors),
        **draw(flag("append_newline") | flag("prepend_newline")),
        **draw(flag("prepend_newline")),
        **draw(validate),
    }
    begin, end, markers = draw(
        one(
            ("# BEGIN ANSIBLE MANAGED BLOCK", "# END ANSIBLE MANAGED BLOCK", {}),
            ("<BEGIN é>", "<END é>", {"marker": "<{mark} é>"}),
            ("[ [", "]* ]*", {"marker": "{mark} {mark}", "marker_begin": "[", "marker_end": "]*"}),
            ("# same", "# same", {"marker": "# same"}),
        )
    )
    lines = (*LINES, *(begin, end, f"{begin}\nx\n{end}", f"{begin}\nold\n{end}") * 2, f" {end}")
    return draw(places("blockinfile", args | markers, texts(lines), create=True))


@st.composite
def replace(draw):
    bounds = one("a=1", "b", "#.*", r"\n", "=.*?", "(?m)^b", "é", "(a)=", "a=1|b=2", "", "$")
    args = {
        "regexp": draw(patterns),
        **draw(one({}, *({"replace": r} for r in ("x", r"[\g<0>]", r"\1", "é€", "a", r"\n")))),
        **draw(sometimes(after=bounds)),
        **draw(sometimes(before=bounds)),
        **draw(validate),
    }
    content = draw(texts(LINES))
    encoding = draw(one(*[None] * 8, "latin-1", "cp1252", "ascii", "utf-16", "utf-8-sig", "none"))
    if encoding:
        args["encoding"] = encoding
    if encoding == "utf-16":
        text = "\ufeff" + content.decode(errors="replace")
        content = text.encode(draw(one("utf-16-le", "utf-16-be")))
    return draw(places("replace", args, st.just(content)))


INI_LINES = (
    *("[a]", "[a]", "[a]", "[b]", "[ a ]", "[b] ; note", "[b] note", " [b]", "[a", "[é]", "[a[0]]"),
    *("x = 1", "x = 1", "x=1", "x = 2", " x\t=  1", "x = 1 ", "x", "x =", "xx = 1", "X = 1"),
    *("y = 1", "y = 2", "#x = 1", "; x = 3", "# x", "#y = 1", "# note", "", " ", "\f", "x: 1"),
    *("x = é", "x.* = a=b", "y = 1\u2028x = 2"),
)
ini_values = one("1", "1", "2", "3", "", "é", "a=b", "1 ")


@st.composite
def ini_file(draw):
    args = {
        **draw(one(*({"section": s} for s in (*"aaaaaaaab", " a ", "é", "a[0]", "")), {})),
        **draw(one(*({"option": o} for o in (*"xxxxxxxxyy", "x.*", "")), {})),
        "state": draw(one("present", "present", "absent")),
    }
    match draw(one("value", "value", "value", "values", "values", "none")):
        case "value":
            args["value"] = draw(ini_values)
        case "values":
            args["values"] = draw(st.lists(ini_values, min_size=1, max_size=3))
        case "none":
            args["allow_no_value"] = draw(one(True, True, False))
    for name in ("allow_no_value", "no_extra_spaces", "ignore_spaces", "follow"):
        args = draw(flag(name)) | args
    for name in ("exclusive", "modify_inactive_option"):
        args |= draw(sometimes(**{name: st.just(False)}))
    condition = st.builds(
        lambda option, values: {"option": option, **values},
        one("x", "y", "y"),
        one({"value": "1"}, {"value": "2"}, {"values": ["1", "2"]}, {}),
    )
    args |= draw(sometimes(section_has_values=st.lists(condition, min_size=1, max_size=2)))
    start = draw(one(b"", b"[a]\n", b"[a]\n", b"[a]\n", b"\xef\xbb\xbf[a]\n"))
    end = draw(one(*[b""] * 15, b"# caf\xe9\n"))
    content = texts(draw(one(INI_LINES, INI_LINES[11:26], INI_LINES[20:26]))).map(
        lambda text: start + text + end
    )
    return draw(places("ini_file", args, content, create=True))


@generated(150)
@given(lineinfile())
def test_lineinfile_agrees(machine, world, example):
    check(machine, world, example)


@generated(120)
@given(blockinfile())
def test_blockinfile_agrees(machine, world, example):
    check(machine, world, example)


@generated(80)
@given(replace())
def test_replace_agrees(machine, world, example):
    check(machine, world, example)


@generated(150)
@given(ini_file())
def test_ini_file_agrees(machine, world, example):
    check(machine, world, example)


@pytest.mark.parametrize("difference", DIFFERENCES, ids=lambda item: item.explains.__name__)
@generated(1)
@given(_=st.none())
def test_a_listed_difference_exists(machine, world, difference, _):
    assert check(machine, world, difference.example, literally=True) is difference


@pytest.mark.parametrize(
    ("module", "args", "content"),
    [
        ("lineinfile", {"regexp": r"\snode1\s", "line": "9 node1"}, "1 node1\n2 node10\n"),
        ("lineinfile", {"regexp": r"^\s+$", "state": "absent"}, "a\n\nb\n"),
        ("lineinfile", {"insertafter": "a[^0-9]", "line": "x"}, "a\na1\n"),
        ("lineinfile", {"regexp": r"^\w+$", "state": "absent"}, "café\n"),
        ("lineinfile", {"regexp": "^a=1$", "state": "absent"}, "a=1\r\n"),
        ("lineinfile", {"regexp": "(a)", "line": r"\2", "backrefs": True}, "a\n"),
        ("lineinfile", {"insertbefore": "", "line": "x"}, "a\n"),
        ("lineinfile", {"insertbefore": "EOF", "line": "x"}, "EOF\n"),
        ("lineinfile", {"insertafter": "a", "line": "x", "firstmatch": True}, "a\nb\nx\n"),
        ("lineinfile", {"search_string": "a", "backrefs": True, "state": "absent"}, "a\n"),
        ("blockinfile", {"block": "x", "insertafter": "^a"}, "a\rb\r"),
        ("blockinfile", {"block": "x", "prepend_newline": True}, "a\n \n"),
        ("replace", {"regexp": "a", "after": "#.*", "before": "b"}, "#ab\nab\n"),
        ("replace", {"regexp": "z", "encoding": "utf-8-sig"}, "a\n"),
        ("ini_file", {"section": "a", "state": "absent"}, "[a]\n[b] note\nx = 1\n"),
        ("ini_file", {"option": "x", "value": "1"}, "\ufeffx = 1\r\n"),
        ("ini_file", {"option": "x", "value": "1"}, "x\r\ny = 2\r\n"),
        ("ini_file", {"option": "x", "value": "1", "exclusive": False}, "#x = 2\n"),
        (
            "ini_file",
            {
                "section": "a",
                "option": "x",
                "value": "1",
                "section_has_values": [{"option": "y", "values": ["1", "2"]}],
            },
            "[a]\ny = 2\n",
        ),
    ],
)
@generated(1)
@given(_=st.none())
def test_an_earlier_fault_stays_fixed(machine, world, module, args, content, _):
    example = Example(module, {"path": "f", **args}, {"f": file(content.encode())})
    assert check(machine, world, example) is None


@generated(1)
@given(_=st.none())
def test_ini_file_refuses_utf_16(machine, world, _):
    state = {"f": file("[a]\n".encode("utf-16"))}
    example = Example("ini_file", {"path": "f", "option": "x", "value": "1"}, state)
    assert check(machine, world, example) is None


@generated(1)
@given(_=st.none())
def test_replace_refuses_an_unknown_encoding_for_an_empty_file(machine, world, _):
    args = {"path": "f", "regexp": "^$", "replace": "x", "encoding": "none"}
    check(machine, world, Example("replace", args, {"f": file()}))


def test_ini_file_adds_a_section_with_a_bare_option_in_one_run(machine, world):
    world.reset({"f": file(b"[b]\n")})
    args = {"path": world.path("f"), "section": "a", "option": "x", "exclusive": False}
    args |= {"allow_no_value": True, "section_has_values": [{"option": "x", "value": "1"}]}
    machine.provision("ini_file", args)
    assert world.snapshot()["f"].content == b"[b]\n[a]\nx\nx = 1\n"
    assert not machine.provision("ini_file", args)["changed"]


def test_ini_file_reports_no_removal_from_an_empty_file(machine, world):
    world.reset({"f": file()})
    result = machine.provision("ini_file", {"path": world.path("f"), "state": "absent"})
    assert (result["changed"], result["msg"]) == (False, "OK")
