"""Generated ``key=value`` lines and commands are split by provision and by the reference."""

from types import SimpleNamespace

import pytest
from hypothesis import currently_in_test_context, event, example, given
from hypothesis import strategies as st

from provision.agent import catalog
from provision.errors import Location, PlaybookError
from provision.playbook.arguments import RAW_PARAMS, read_arguments
from tests.differential.comparison import generated
from tests.differential.declarations import reference_validation
from tests.differential.differences.parameters import FREE_FORM, Line

pytestmark = pytest.mark.differential

CATALOG = SimpleNamespace(as_ansible=False, is_open_ended=lambda spec: False)
BARE = ["x", "é", "1", ",", "=", "/", ":", "#", "\xa0", "\\n", "\\t", "\\x41", "\\d", "\\\\x"]
TEMPLATES = ["{{ v }}", "{{ v | f('a b', k=1) }}", "{% if v %}y{% endif %}", "{# c #}"]


def joined(pieces, min_size=0):
    return st.lists(st.sampled_from(pieces), min_size=min_size, max_size=3).map("".join)


VALUES = st.one_of(
    joined(BARE + TEMPLATES),
    joined([*BARE, *TEMPLATES, " ", "  ", "\n", "'", '\\"', " k=v", "\\\\"]).map('"{}"'.format),
    joined([*BARE, *TEMPLATES, " ", '"', "\\'"]).map("'{}'".format),
)
SEPARATORS = st.sampled_from([*[" "] * 8, "  ", "\n", "\n  ", " \\ ", " \\\n", " \\\n  ", "\t"])
COMMAND_WORDS = st.sampled_from(
    ["echo", "-n", "a=b", "--k=v", "|", "$(pwd)", "${x}", "a\\ b", "a\\=b", "\\;", "it's", "cmd=x"]
)


def pairs(*keys):
    return st.tuples(st.sampled_from(keys), VALUES).map("=".join)


@st.composite
def lines(draw):
    if draw(st.booleans()):
        module, words = "file", pairs("a", "b_1", "c.d", "e-f", "é", "{{ k }}")
    else:
        options = pairs("chdir", "creates", "removes", "executable", "stdin")
        module, words = "shell", st.one_of(COMMAND_WORDS, VALUES.filter(bool), options)
    first, *others = draw(st.lists(words, min_size=1, max_size=4))
    text = first + "".join(draw(SEPARATORS) + word for word in others)
    return Line(module, text + draw(st.sampled_from(["", "", "\n", " "])))


@pytest.fixture(scope="module")
def reference():
    with reference_validation() as ask:
        yield lambda line: usable(line, ask("split", line.text, line.module == "shell").get("args"))


def usable(line, args):
    """Return the arguments with the command as ``cmd``, or None if the task fails."""
    if args is None or (line.module != "shell" and args.get(RAW_PARAMS, "").strip()):
        return None
    named = {key: value for key, value in args.items() if key != RAW_PARAMS}
    return {**named, "cmd": args[RAW_PARAMS]} if args.get(RAW_PARAMS, "").strip() else named


def compare(reference, line):
    try:
        ours = read_arguments(catalog.spec(line.module), line.text, Location("play.yml"), CATALOG)
    except PlaybookError:
        ours = None
    ours, theirs = usable(line, ours), reference(line)
    if currently_in_test_context():
        event("refused" if theirs is None else "accepted")
    if ours == theirs:
        return None
    known = next((d for d in FREE_FORM if d.explains(line, ours, reference)), None)
    assert known, f"{line}\nprovision: {ours}\nreference: {theirs}"
    return known


@generated(600)
@given(lines())
@example(Line("shell", "docker run \\ --rm \\ image"))
@example(Line("shell", "rm -r ${#a} * chdir=/tmp/a"))
@example(Line("file", r'a="\\\"x"'))
@example(Line("shell", "rm a\nchdir=/tmp ls b"))
@example(Line("file", "a=1 \\ b=2"))
@example(Line("file", "c.d=1 e-f=x\xa0y a=text\\n"))
def test_lines_are_split_as_by_the_reference(reference, line):
    compare(reference, line)


@pytest.mark.parametrize("difference", FREE_FORM, ids=lambda difference: difference.subject)
def test_each_listed_difference_exists(reference, difference):
    assert compare(reference, difference.example) is difference
