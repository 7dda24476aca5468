"""assemble, known_hosts and sysctl agree with the reference. sysctl only edits its file."""

import base64
import struct

import hypothesis
import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.differential.comparison import Example, generated
from tests.differential.editor_inputs import check, flag, one, sometimes, texts
from tests.differential.folder import file, folder, link

pytestmark = pytest.mark.differential


def _key(number):
    blob = struct.pack(">I11sI", 11, b"ssh-ed25519", 32) + bytes([number]) * 32
    return f"ssh-ed25519 {base64.b64encode(blob).decode()}"


ONE, TWO = _key(1), _key(2)
RSA = "ssh-rsa " + base64.b64encode(b"\0\0\0\7ssh-rsa\0\0\0\1\3\0\0\1\0" + b"\x41" * 256).decode()
HOST_KEYS = (
    *(f"web {ONE}", f"web {TWO}", f"web {RSA}", f"web,db {ONE}", f"web {ONE} note"),
    *(f"@revoked web {TWO}", f"@cert-authority web {ONE}"),
)
HOST_LINES = (*HOST_KEYS, f"db {TWO}", f"web2 {ONE}", f"[web]:2222 {ONE}", "# web", "# café", "")


def _file_states(entry):
    return one(*[{"f": entry}] * 8, {}, {"real": entry, "f": link("real")}, {"f": folder()})


@st.composite
def assemble(draw):
    contents = one(b"a\n", b"b", b"", b"c\r\n", b"caf\xe9\n", b"\n")
    names = one("1.conf", "10.conf", "2.txt", "B", "a", "é.conf", ".hidden")
    fragments = draw(st.dictionaries(names, contents.map(file), max_size=4))
    fragments |= draw(one({}, {}, {"sub": folder()}, {"l": link("a")}))
    args = {
        "src": draw(one(*["parts"] * 15, "missing", "f")),
        "dest": draw(one(*["f"] * 15, "missing/f")),
        **draw(one({}, *({"delimiter": d} for d in ("#", "# é €", r"a\tb", r"#\n", "#\n", "")))),
        **draw(sometimes(regexp=one(r"\.conf$", r"^\d", r"^\w\.", "("))),
        **draw(sometimes(validate=one("true %s", "grep -q a %s"))),
        **draw(sometimes(mode=one("0600", "g+w"))),
        **draw(flag("ignore_hidden")),
        **draw(flag("backup")),
    }
    state = {"parts": folder(), **{f"parts/{name}": part for name, part in fragments.items()}}
    return Example("assemble", args, state | draw(_file_states(file(draw(contents), 0o640))))


@st.composite
def known_hosts(draw):
    args = {"path": "f", "name": draw(one("web", "web", "web", "WEB", "db"))}
    args |= draw(one({}, {}, {"state": "absent"}))
    if "state" not in args or draw(st.booleans()):
        args["key"] = draw(one(*HOST_KEYS)) + draw(one("", "\n"))
    lines = draw(st.lists(one(*HOST_LINES), max_size=5, unique=True))
    content = "\n".join(lines) + draw(one("\n", "\n", "\n", ""))
    return Example("known_hosts", args, draw(_file_states(file(content.encode(), 0o640))))


@st.composite
def sysctl(draw):
    lines = ("x.a=1", "x.a = 1", "x.a=2", " x.a=1  2", "x.ab=1", "x.b = 1", "#x.a=1", "; é", "")
    args = {
        "name": draw(one("x.a", "x.a", "x.a", "x.c")),
        "value": draw(one("1", "2", "1 2", "1\t2", " 1", "on", "No", True, 0, "é", "")),
        "state": draw(one("present", "present", "absent")),
        "sysctl_file": "f",
        "reload": False,
        "sysctl_set": False,
    }
    return Example("sysctl", args, draw(_file_states(file(draw(texts(lines)), 0o640))))


LINKED = {"parts/a": file(b"a\n"), "real": file(b"a\n", 0o640), "f": link("real")}


@generated(40)
@given(assemble())
@hypothesis.example(Example("assemble", {"src": "parts", "dest": "f"}, LINKED))
@hypothesis.example(Example("assemble", {"src": "parts", "dest": "f", "mode": "g+w"}, LINKED))
def test_assemble_agrees(machine, world, example):
    check(machine, world, example)


@generated(30)
@given(known_hosts())
def test_known_hosts_agrees(machine, world, example):
    check(machine, world, example)


@generated(40)
@given(sysctl())
def test_sysctl_agrees(machine, world, example):
    check(machine, world, example)
