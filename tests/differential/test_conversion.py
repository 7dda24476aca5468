"""Generated declarations and arguments go through provision's and the reference's validation."""

import copy
import datetime as dt
import json

import pytest
from hypothesis import currently_in_test_context, event, example, given
from hypothesis import strategies as st

from provision.agent.protocol import date_as_text
from provision.agent.spec import ArgumentError, Param, Spec
from provision.runner.actions.validate_argument_spec import find_errors
from tests.differential.comparison import generated
from tests.differential.declarations import reference_validation
from tests.differential.differences.parameters import CONVERSION, Call, single, spelled_out

pytestmark = pytest.mark.differential

GROUPS = ("mutually_exclusive", "required_together", "required_one_of")
NAMES = ("a", "b", "c")
NUMERIC = ("int", "float")


def joined(pieces, max_size=5):
    return st.lists(st.sampled_from(pieces), max_size=max_size).map("".join)


TEXT = joined(
    ["a", "b", "1", "é", " ", ",", "=", "'", '"', "\\", "\t", "\n", "{", "}", "~", "$HOME"]
)
BOOLEANS = st.booleans() | st.sampled_from(
    ["yes", "No", " on ", "OFF", "t", "f", "y", "n", "True", "false", "1", "0", 1, 0, 1.0, 0.0]
)
NUMBERS = (
    st.integers(-5, 10**20)
    | st.sampled_from([3122.0, 1.5, 1e22, -0.0, "3122.0", "1e3", " 7 ", "010", "1_000", "0x10"])
    | joined(["1", "0", ".", "e", "-", "_", " "], 4)
)
DATES = st.sampled_from([dt.date(2020, 1, 2), dt.datetime(2020, 1, 2, 3, 4, 5)])  # noqa: DTZ001
SCALARS = st.one_of(TEXT, BOOLEANS, NUMBERS, DATES, st.none())
STRUCTURES = st.recursive(
    SCALARS,
    lambda inner: (
        st.lists(inner, max_size=3)
        | st.dictionaries(st.sampled_from(["k", "é", "a b", 1, True]), inner, max_size=2)
    ),
    max_leaves=4,
)
MAPPINGS = st.dictionaries(TEXT, TEXT | st.booleans() | st.none() | st.integers(), max_size=2)
PAIRS = st.lists(
    st.tuples(
        st.sampled_from(["a=", "label!=", "b.c=", "'d e'=", "f = "]),
        st.sampled_from(["1", "", "x=y", "'p,q=r'", '"s t"', "u\\ v", "w x"]) | TEXT,
        st.sampled_from([" ", ",", ", ", "  ", "\n"]),
    ).map("".join),
    min_size=1,
    max_size=3,
).map("".join)
FITTING = {
    "str": STRUCTURES,
    "path": TEXT | st.sampled_from(["~/a", "$HOME/a", "${HOME}", "/a/../b/"]),
    "raw": STRUCTURES,
    "bool": BOOLEANS,
    "int": NUMBERS,
    "float": NUMBERS,
    "dict": st.one_of(PAIRS, PAIRS, MAPPINGS, MAPPINGS.map(json.dumps), MAPPINGS.map(repr)),
}
DEFAULTS = {"str": "x", "path": "~/d", "raw": 1, "bool": False, "int": 0, "float": 1, "dict": {}}
CHOICES = (["yes", "no", "x"], ["true", "false"], ["yes", "on", "0"], ["x", "1"], [True, False])


def rarely(draw, one_in=6):
    return draw(st.integers(1, one_in)) == one_in


def draw_option(draw, depth):
    """Return the declaration of a parameter, and a strategy for values that mostly fit it."""
    kind = draw(st.sampled_from(sorted(FITTING)))
    option, values = {"type": kind}, FITTING[kind]
    if kind == "str" and rarely(draw, 2):
        option["choices"] = draw(st.sampled_from(CHOICES))
        values = st.sampled_from(option["choices"]) | st.booleans()
    elif kind == "dict" and depth and rarely(draw, 2):
        inner = draw(calls(depth - 1))
        option, values = {**option, **inner.declared}, st.just(inner.args)
    if rarely(draw, 4):
        option.update(type="list", elements=kind)
        lists = st.lists(values, max_size=3)
        values = st.one_of(lists, values, lists.map(lambda items: ",".join(map(str, items))))
        if "options" in option:
            values = lists
    elif rarely(draw, 3) and option.keys() == {"type"}:
        option["default"] = DEFAULTS[kind]
    if "default" not in option and rarely(draw):
        option["required"] = True
    return option, STRUCTURES if rarely(draw, 8) else values


@st.composite
def calls(draw, depth=1):
    declared, args = {"options": {}}, {}
    names = NAMES[: draw(st.integers(1, 3))]
    for name in names:
        option, values = draw_option(draw, depth)
        declared["options"][name] = {**option, "aliases": [f"{name}1", f"{name}2"]}
        spellings = st.sampled_from([name, f"{name}1", f"{name}2"])
        count = draw(st.sampled_from([1, 1, 1, 1, 0, 2]))
        args.update({draw(spellings): draw(values) for _ in range(count)})
    if len(names) > 1 and rarely(draw, 2):
        first, *others = draw(st.permutations(names))
        relation = draw(st.sampled_from([*GROUPS, "required_if", "required_by"]))
        value = draw(st.sampled_from([True, False, 0, 1, "x", "yes"]))
        declared[relation] = {
            "required_if": [[first, value, others, draw(st.booleans())]],
            "required_by": {first: others},
        }.get(relation, [[first, others[0]]])
    if rarely(draw, 30):
        args["unknown"] = 1
    return Call(declared, args)


def fields(declared):
    """Return the relations and the parameters of a declaration in provision's notation."""
    relations = {key: declared.get(key, ()) for key in (*GROUPS, "required_if")}
    relations["required_by"] = tuple(declared.get("required_by", {}).items())
    params = []
    for name, option in declared.get("options", {}).items():
        keys = option.keys() & {"type", "elements", "default", "required", "choices", "aliases"}
        inner_relations, options = fields(option)
        params.append(
            Param(name, options=options, **inner_relations, **{k: option[k] for k in keys})
        )
    return relations, tuple(params)


def sent(value):
    return json.loads(json.dumps(value, default=date_as_text))


def provision(call):
    """Validate on the controller and again on the node. Return JSON, in which 1 is not true."""
    relations, params = fields(call.declared)
    spec = Spec("m", "", params=params, **relations)
    try:
        args = spec.validate(call.args)
    except ArgumentError:
        return None
    return json.dumps(sent(spec.validate(sent(args), on_node=True)), sort_keys=True)


def without_aliases(declared, value):
    if not declared.get("options") or value is None:
        return value
    if isinstance(value, list):
        return [without_aliases(declared, item) for item in value]
    return {n: without_aliases(option, value[n]) for n, option in declared["options"].items()}


@pytest.fixture(scope="module")
def reference():
    with reference_validation() as ask:

        def validate(call):
            args = ask("validate", *call).get("args")
            if args is None:
                return None
            return json.dumps(without_aliases(call.declared, args), sort_keys=True)

        yield validate


def compare(reference, call):
    ours, theirs = provision(call), reference(call)
    if currently_in_test_context():
        event("refused" if theirs is None else "accepted")
    if ours == theirs:
        return None
    known = next((d for d in CONVERSION if d.explains(call, ours, reference)), None)
    assert known, f"{call}\nprovision: {ours}\nreference: {theirs}"
    return known


NEEDS_B = {"options": {"a": {"type": "bool"}, "b": {}}, "required_if": [["a", True, ["b"]]]}
ONE_OF = {"options": {"a": {"default": "x"}, "b": {}}, "required_one_of": [["a", "b"]]}


@generated(400)
@given(calls())
@example(single("label!=keep until=0s label=r", type="dict"))
@example(single("type=tmpfs o='size=1m,uid=1'", type="dict"))
@example(single("{'a': True}", type="dict"))
@example(single(["a", True, {1: dt.date(2020, 1, 2)}], type="str"))
@example(single(3122.0, type="int"))
@example(single(1.0, type="bool"))
@example(single([None], type="list", elements="str"))
@example(single(True, type="str", choices=["yes", "no"]))
@example(Call({"options": {"a": {"aliases": ["b"]}}}, {"b": "alias", "a": "name"}))
@example(Call(NEEDS_B, {"a": "yes"}))
@example(Call(ONE_OF, {"a": "x"}))
def test_arguments_are_converted_as_by_the_reference(reference, call):
    compare(reference, call)


@pytest.mark.parametrize("kind", sorted(FITTING))
@generated(100)
@given(data=st.data())
def test_each_type_is_converted_as_by_the_reference(reference, kind, data):
    values = STRUCTURES if rarely(data.draw, 4) else FITTING[kind]
    compare(reference, single(data.draw(values), type=kind))


def as_in_roles(option, value):
    """Return a value as a role reads it: true is 1, and null is a value, also of an alias.

    The declaration loses the defaults of null values, with which the reference refuses them.
    """
    if isinstance(value, list):
        return [as_in_roles(option, item) for item in value]
    if isinstance(value, bool) and (option.get("elements") or option.get("type")) in NUMERIC:
        return int(value)
    if not isinstance(value, dict) or not option.get("options"):
        return value
    values = dict(value)
    for name, inner in option["options"].items():
        for spelling in (name, *inner.get("aliases", ())):
            if spelling in value:
                values[name] = as_in_roles(inner, values.pop(spelling))
        if name in values and values[name] is None:
            inner.update(default=None, keeps_null=True)
    return values


@generated(200)
@given(calls())
@example(single(True, type="str", choices=["yes", "no"]))
@example(single("a=1 b='x=y'", type="dict"))
@example(single({}, type="dict", **ONE_OF))
@example(single({"a": None, "b": 1}, type="dict", required_by={"b": ["a"]}, **ONE_OF))
@example(single([""], type="list", elements="str", choices=["x"]))
@example(Call(single(0, type="int", default=0, aliases=["b"]).declared, {"a": "x", "b": None}))
@example(single({"a": True, "b": None}, type="dict", **NEEDS_B))
def test_roles_accept_the_arguments_that_the_reference_accepts(reference, call):
    # A role has relations only inside of its options.
    call = Call({"options": call.declared["options"]}, sent(call.args))
    errors = find_errors(call.declared["options"], call.args)
    if reference(call) is not None:
        assert not errors
    elif not errors:
        declared = copy.deepcopy(call.declared)
        args = as_in_roles(declared, call.args)
        # For `mutually_exclusive`, null counts as not set in a role too.
        readings = (Call(d, spelled_out(d, args, set())) for d in (declared, call.declared))
        assert any(reference(reading) is not None for reading in readings)


@pytest.mark.parametrize("difference", CONVERSION, ids=lambda difference: difference.subject)
def test_each_listed_difference_exists(reference, difference):
    assert compare(reference, difference.example) is difference
