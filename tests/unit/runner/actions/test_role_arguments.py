"""The errors that an argument specification reports."""

from typing import Any
from unittest.mock import Mock

import pytest

from provision.runner.actions import validate_argument_spec
from provision.runner.actions.validate_argument_spec import find_errors, secrets
from tests.unit.runner.harness import Project

ALL_OPTIONS = {"p": 3, "q": 4, "r": 5}


def test_all_errors_are_reported() -> None:
    options: dict[str, dict[str, Any]] = {
        "a": {"type": "int"},
        "b": {"required": True},
        "c": {"type": "list", "elements": "int"},
        "d": {"choices": ["x", "y"]},
        "e": {"type": "dict", "options": {"f": {"required": True}, "g": {"choices": [1]}}},
    }
    arguments = {"a": "one", "c": [1, "two"], "d": "z", "e": {"g": 2, "h": 3}}
    assert find_errors(options, arguments) == [
        "missing required arguments: b",
        "argument 'a' is of type str and we were unable to convert to int: 'one' is not a number",
        "each item of 'c' must be of type int: 'two' is not a number",
        "'d' must be one of x, y; got z",
        "missing required arguments: f found in e",
        "'g' must be one of 1; got 2 found in e",
        "e.h. Supported parameters include: f, g.",
    ]


@pytest.mark.parametrize(
    ("rule", "given", "says"),
    [
        ({"mutually_exclusive": [["p", "q"]]}, {"p": 1, "q": 2}, "mutually exclusive: p, q"),
        ({"mutually_exclusive": ["p", "q"]}, {"p": 1, "q": 2}, "mutually exclusive: p, q"),
        ({"required_together": [["p", "q"]]}, {"p": 1}, "required together: p, q"),
        ({"required_one_of": [["p", "q"]]}, {}, "is required: p, q"),
        ({"required_if": [["p", 1, ["q", "r"]]]}, {"p": 1, "r": 2}, "which requires these: q"),
        (
            {"required_if": [["p", 1, ["q", "r"], True]]},
            {"p": 1},
            "'p' is 1, which requires one of these: q, r",
        ),
        ({"required_by": {"p": "q"}}, {"p": 1}, "'p' requires these: q"),
    ],
)
def test_rules_for_combinations_are_checked(
    rule: dict[str, Any], given: dict[str, Any], says: str
) -> None:
    suboptions = {name: {"type": "raw"} for name in "pqr"}
    options: dict[str, dict[str, Any]] = {"it": {"type": "dict", "options": suboptions, **rule}}
    (problem,) = find_errors(options, {"it": given})
    assert says in problem
    assert problem.endswith("found in it")
    allowed = (
        [{"p": 3, "r": 5}, {"q": 4, "r": 5}] if "mutually_exclusive" in rule else [ALL_OPTIONS]
    )
    for values in allowed:
        assert find_errors(options, {"it": values}) == []


def test_valid_arguments_are_accepted() -> None:
    options: dict[str, dict[str, Any]] = {
        "a": {"type": "int", "required": True},
        "b": {"type": "bool", "aliases": ["bee"]},
        "c": {"type": "list", "elements": "dict", "options": {"d": {"type": "path"}}},
        "e": {"type": "list", "choices": ["x", "y"], "elements": "str"},
    }
    assert find_errors(options, {"a": 0, "b": None}) == []
    assert find_errors(options, {"a": "1", "bee": "yes", "c": [{"d": "/"}], "e": "x,y"}) == []
    assert find_errors(options, {"a": True, "c": "nothing"}) == [
        "each item of 'c' must be of type dict: 'nothing' is not a dictionary",
        "'c' must contain only dictionaries",
    ]


def test_errors_do_not_show_secrets() -> None:
    options: dict[str, dict[str, Any]] = {"a": {"type": "int", "no_log": True, "aliases": ["b"]}}
    assert find_errors(options, {"a": "hush"}) == [
        "argument 'a' is of type str and we were unable to convert to int"
    ]
    assert secrets(options, {"b": "hush"}) == ["hush"]


def test_a_required_list_cannot_be_null() -> None:
    (error,) = find_errors({"ports": {"type": "list", "required": True}}, {"ports": None})
    assert error.startswith("argument 'ports' is of type NoneType")


def test_the_argument_specification_of_a_role_is_checked(project: Project) -> None:
    project.write("roles/r/tasks/main.yml", "- debug: {msg: ran}\n")
    project.write(
        "roles/r/meta/argument_specs.yml",
        "argument_specs:\n  main:\n    options:\n      size: {type: int, required: true}\n",
    )
    text = "- hosts: a\n  gather_facts: false\n  roles:\n    - {{role: r, vars: {{{}}}}}\n"
    assert project.play(text.format("size: 3")).messages("a") == ["ran"]
    failed_run = project.play(text.format("size: big"))
    assert failed_run.exit_code == 2 and "size" in failed_run.results("a")[0]["msg"]
    assert project.play(text.format("other: 1")).exit_code == 2


@pytest.mark.parametrize(("value", "is_accepted"), [(["x", ""], True), (["", "y"], False)])
def test_an_empty_string_in_a_list_with_choices_only_warns(value, is_accepted) -> None:
    args = {
        "argument_spec": {"a": {"type": "list", "choices": ["x"]}},
        "provided_arguments": {"a": value},
        "validate_args_context": None,
    }
    context = Mock(args=args, scope={})
    context.run.options.as_ansible = True
    assert validate_argument_spec.run(context)["failed"]
    context.run.options.as_ansible = False
    result = validate_argument_spec.run(context)
    assert ("warnings" in result, "failed" in result) == (is_accepted, not is_accepted)
