from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from provision.agent.spec import FALSE_WORDS, TRUE_WORDS, ArgumentError, Param, Spec

SPEC = Spec(
    name="thing",
    summary="A thing.",
    params=(
        Param("name", required=True, aliases=("title",)),
        Param("state", choices=("present", "absent"), default="present"),
        Param("count", type="int"),
        Param("ratio", type="float"),
        Param("enabled", type="bool", default=False),
        Param("tags", type="list", elements="str"),
        Param("labels", type="dict"),
        Param("path", type="path"),
        Param("token", secret=True),
        Param(
            "ports",
            type="list",
            elements="dict",
            options=(Param("port", type="int", required=True), Param("key", secret=True)),
        ),
    ),
    mutually_exclusive=(("count", "ratio"),),
    required_if=(("state", "absent", ("count",)),),
)


@pytest.mark.parametrize(
    ("given_", "param", "value"),
    [
        ({"title": "x"}, "name", "x"),
        ({"count": "7"}, "count", 7),
        ({"count": 7}, "count", 7),
        ({"ratio": "0.5"}, "ratio", 0.5),
        ({"enabled": "Yes"}, "enabled", True),
        ({"enabled": 0}, "enabled", False),
        ({"tags": "a, b"}, "tags", ["a", "b"]),
        ({"tags": 3}, "tags", ["3"]),
        ({"tags": ""}, "tags", []),
        ({"labels": "a=1,b=2"}, "labels", {"a": "1", "b": "2"}),
        ({"labels": '{"a": 1}'}, "labels", {"a": 1}),
        ({"ports": {"port": "80"}}, "ports", [{"port": 80, "key": None}]),
        ({"name": {"a": True}}, "name", "{'a': True}"),
        ({"count": 3122.0}, "count", 3122),
        ({"labels": "app=shop tier=db"}, "labels", {"app": "shop", "tier": "db"}),
        ({"labels": "t=tmpfs o='size=1m,uid=1'"}, "labels", {"t": "tmpfs", "o": "size=1m,uid=1"}),
        ({"labels": "{'a': True}"}, "labels", {"a": True}),
        ({"labels": "title=My shop, a = 1"}, "labels", {"title": "My shop", "a": "1"}),
    ],
)
def test_values_are_converted_to_their_types(
    given_: dict[str, Any], param: str, value: Any
) -> None:
    args = given_ if "title" in given_ else {"name": "x", **given_}
    assert SPEC.validate(args)[param] == value


@pytest.mark.parametrize(
    ("given_", "says"),
    [
        ({}, "missing required arguments: name"),
        ({"name": "x", "stat": "absent"}, "module: stat"),
        ({"name": "x", "state": "abset"}, "'abset' is not one of"),
        ({"name": "x", "count": "many"}, "count: 'many' is not a number"),
        ({"name": "x", "count": True}, "is not a number"),
        ({"name": "x", "enabled": "maybe"}, "is not a boolean"),
        ({"name": "x", "labels": "oops"}, "is not a dictionary"),
        ({"name": "x", "labels": "label!=keep until=0s oops"}, "is not a dictionary"),
        ({"name": "x", "count": "1e999999999"}, "is not a whole number"),
        ({"name": "x", "tags": {"a": 1}}, "is not a list"),
        ({"name": "x", "count": 1.5}, "is not a whole number"),
        ({"name": "x", "count": 1, "ratio": 2}, "mutually exclusive"),
        ({"name": "x", "state": "absent"}, "missing: count"),
        ({"name": "x", "ports": [{}]}, "missing required arguments: port"),
        ({"name": "x", "ports": [{"prot": 1}]}, "module: ports.prot"),
    ],
)
def test_invalid_arguments_are_refused(given_: dict[str, Any], says: str) -> None:
    with pytest.raises(ArgumentError) as caught:
        SPEC.validate(given_)
    assert says in caught.value.message


def test_the_hint_for_a_misspelled_parameter_suggests_one() -> None:
    with pytest.raises(ArgumentError) as caught:
        SPEC.validate({"name": "x", "enabeld": True})
    assert caught.value.hint == "did you mean 'enabled'?"


def test_paths_are_only_expanded_on_the_node(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", "/home/somebody")
    args = {"name": "x", "path": "~/file"}
    assert SPEC.validate(args)["path"] == "~/file"
    assert SPEC.validate(args, on_node=True)["path"] == "/home/somebody/file"


def test_values_that_are_not_known_yet_are_accepted() -> None:
    args = {"name": "{{ x }}", "count": "{{ n }}", "state": "{{ s }}"}
    validated_args = SPEC.validate(args, is_template=lambda v: isinstance(v, str) and "{{" in v)
    assert validated_args["count"] == "{{ n }}"


def test_secrets_are_found_at_any_depth() -> None:
    args = {"name": "x", "token": "s3cret", "ports": [{"port": 1, "key": "k3y"}]}
    assert sorted(SPEC.secrets(args)) == ["k3y", "s3cret"]
    numeric_spec = Spec(name="n", summary="", params=(Param("pin", type="int", secret=True),))
    with pytest.raises(ArgumentError) as caught:
        numeric_spec.validate({"pin": "s3cret"})
    assert "s3cret" not in caught.value.message


@given(st.sampled_from(sorted(TRUE_WORDS | FALSE_WORDS)), st.booleans())
def test_booleans_are_case_insensitive(word: str, upper: bool) -> None:
    spelling = word.upper() if upper else word
    enabled = SPEC.validate({"name": "x", "enabled": spelling})["enabled"]
    assert enabled is (word in TRUE_WORDS)


@given(
    st.dictionaries(
        st.sampled_from([p.name for p in SPEC.params]),
        st.none() | st.booleans() | st.integers() | st.text() | st.lists(st.text()),
    )
)
def test_validated_arguments_are_complete(args: dict[str, Any]) -> None:
    try:
        validated_args = SPEC.validate(args)
    except ArgumentError:
        return
    assert set(validated_args) == {p.name for p in SPEC.params}
    assert SPEC.validate(validated_args) == validated_args


def test_the_error_for_a_refused_parameter_contains_the_reason() -> None:
    spec = Spec(name="m", summary="", refused=(("build", "build it elsewhere"),))
    with pytest.raises(ArgumentError, match="'build' is not supported") as caught:
        spec.validate({"build": {"path": "."}})
    assert caught.value.hint == "build it elsewhere"
    assert spec.validate({"build": None}) == {}
    assert caught.value.unsupported


@pytest.mark.parametrize(
    ("args", "unsupported"),
    [
        ({"new": 1}, True),
        ({"state": "new"}, True),
        ({"count": "x"}, False),
        ({"name": None}, False),
    ],
)
def test_errors_tell_whether_another_module_may_accept_the_arguments(
    args: dict[str, Any], unsupported: bool
) -> None:
    with pytest.raises(ArgumentError) as caught:
        SPEC.validate({"name": "x", **args})
    assert caught.value.unsupported is unsupported


def test_a_parameter_chooses_what_a_structure_becomes() -> None:
    params = (Param("a", structure="json"), Param("b", structure="keep", secret=True))
    spec = Spec("m", "", params=params)
    args = spec.validate({"a": [True], "b": [True]})
    assert args == spec.validate(args, on_node=True) == {"a": "[true]", "b": [True]}
    assert spec.secrets(args) == ["[true]", "[True]"]
    assert spec.validate({"a": True, "b": 1}) == {"a": "True", "b": "1"}
