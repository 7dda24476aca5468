"""The contract notices each kind of break, and accepts compatible changes."""

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import click
import pytest

from provision import deprecation, errors
from provision.agent.spec import Param, Spec
from provision.cli.app import cli
from tests.contract import python_api, reports, surface
from tests.contract.contradictions import Contradiction
from tests.contract.facts import Facts, breaks, dump, load, records
from tests.contract.promises import assert_kept, assert_outputs_kept, problems


def changes(describe: Callable[[Any], Any], old: Any, new: Any) -> dict[str, str]:
    """Record ``old``, and return the breaks of ``new``."""
    return breaks(load(dump(dict(describe(old)))), dict(describe(new)))


def test_removing_a_real_option_fails_and_says_what_to_do(monkeypatch: pytest.MonkeyPatch) -> None:
    up = cli.get_command(click.Context(cli), "up")
    assert up is not None
    others = [parameter for parameter in up.params if parameter.name != "subnet"]
    monkeypatch.setattr(up, "params", others)
    with pytest.raises(AssertionError) as failure:
        assert_kept(dict(surface.command(cli, ("command",))), ("command",))
    for release in records():
        assert f"{release}: command > up > --subnet is gone\n" in str(failure.value)
    assert "tests/contract/contradictions.py" in str(failure.value)


def test_removing_a_real_function_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    python_api.describe([])  # Import the modules that use the function.
    monkeypatch.delattr(errors, "nearest")
    prefix = ("python", "provision.errors")
    recorded = [key for key in records()["d951c54f"] if key[:2] == prefix]
    with pytest.raises(AssertionError, match=r"provision\.errors > nearest is gone"):
        assert_kept(python_api.describe(recorded), prefix)


def test_removing_a_key_of_a_real_command_fails() -> None:
    with pytest.raises(AssertionError, match="swarm tokens --json > address is gone"):
        assert_outputs_kept({"swarm tokens --json": '{"tokens": {}}'}, "lab")


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ({"type": int}, {"type": float}, None),
        ({"type": float}, {"type": int}, "changed its type from float to integer"),
        ({"is_flag": True}, {}, "changed its type from flag to text"),
        ({"type": click.Choice("ab")}, {"type": click.Choice("abc")}, None),
        ({"type": click.Choice("ab")}, {"type": click.Choice("a")}, "no longer accepts b"),
        ({"type": click.Choice("\n |")}, {"type": click.Choice(" |")}, "no longer accepts %0A"),
        ({}, {"type": click.Choice("a")}, "now accepts only a"),
        ({"multiple": True}, {}, "changed repeatable from yes to no"),
        ({}, {"required": True}, "is now required"),
        ({"required": True}, {}, None),
    ],
)
def test_an_option_may_only_accept_more(old: Any, new: Any, expected: str | None) -> None:
    def describe(settings: Any) -> Any:
        command = click.Command("up", params=[click.Option(["--size"], **settings)])
        return surface.command(command, ("up",))

    assert changes(describe, old, new) == ({"up > --size": expected} if expected else {})


def test_a_command_may_not_require_a_new_argument() -> None:
    def describe(parameters: list[click.Parameter]) -> Any:
        return surface.command(click.Command("up", params=parameters), ("up",))

    assert changes(describe, [], [click.Argument(["name"], required=False)]) == {}
    assert changes(describe, [], [click.Argument(["name"])]) == {
        "up > argument 1": "is new and required"
    }


@pytest.mark.parametrize(
    ("new", "expected"),
    [
        ({"nodes": [{"cpus": 1.5, "name": "a"}], "more": 1}, {}),
        ({"nodes": [{"name": "a"}]}, {"nodes > [] > cpus": "is gone"}),
        ({"nodes": [{"cpus": "1"}]}, {"nodes > [] > cpus": "changed its type from number to text"}),
    ],
)
def test_json_keys_keep_their_types(new: Any, expected: dict[str, str]) -> None:
    def describe(document: Any) -> Facts:
        return reports.describe("output", {"ls": json.dumps(document)})

    found = changes(describe, {"nodes": [{"cpus": 1}]}, new)
    assert found == {f"output > ls > {path}": problem for path, problem in expected.items()}


def test_a_junit_name_may_not_change_but_the_cluster_may() -> None:
    def describe(case: tuple[str, str]) -> Facts:
        cluster, name = case
        report = f'<testcase classname="c" name="{name}[{cluster}-node-2]"/>'
        return reports.describe("output", {"verify": report}, cluster)

    assert changes(describe, ("one", "a"), ("two", "a")) == {}
    assert changes(describe, ("one", "a"), ("one", "b")) == {
        "output > verify > names > c::a[NODE]": "is gone"
    }


def test_role_variables_keep_their_names_and_types(tmp_path: Path) -> None:
    (tmp_path / "web" / "meta").mkdir(parents=True)

    def describe(options: Any) -> Any:
        specs = {"argument_specs": {"main": {"options": options}}}
        (tmp_path / "web" / "meta" / "argument_specs.yml").write_text(json.dumps(specs))
        return surface.role(tmp_path / "web")

    old = {"port": {"type": "int"}, "url": {}}
    assert changes(describe, old, {"port": {"type": "list"}, "name": {"required": True}}) == {
        "role > web > port": "changed its type from int to list",
        "role > web > url": "is gone",
        "role > web > name": "is new and required",
    }


def test_keys_of_the_project_file_keep_their_types() -> None:
    def describe(kind: Any) -> Any:
        return surface.schema_keys({"properties": {"memory": {"type": kind}}}, ("file",))

    assert changes(describe, "number", ["number", "string"]) == {}
    assert changes(describe, ["number", "string"], "number") == {
        "file > memory": "changed its type from number|string to number"
    }


def test_a_module_parameter_can_be_renamed_only_with_an_alias() -> None:
    def describe(parameter: Param) -> Any:
        return surface.module(Spec("file", "", params=(parameter,)))

    old = Param("dest", required=True)
    assert changes(describe, old, Param("path", required=True, aliases=("dest",))) == {}
    assert changes(describe, old, Param("path", required=True)) == {
        "module > file > dest": "is gone",
        "module > file > path": "is new and required",
    }


def test_python_arguments_keep_their_names_positions_and_types() -> None:
    def old(known: str, limit: int = 0) -> None: ...
    def renamed(names: str, limit: int = 0) -> None: ...
    def retyped(known: bytes, extra: int = 0, limit: int = 0) -> None: ...

    def describe(function: Any) -> Any:
        return python_api.describe_value(function, ("f",))

    assert changes(describe, old, deprecation.keywords(known="names")(renamed)) == {}
    assert changes(describe, old, renamed) == {
        "f > known": "is gone",
        "f > names": "is new and required",
    }
    assert changes(describe, old, retyped) == {
        "f > known": "changed its type from str to bytes",
        "f > limit": "changed position from 2 to 3",
    }


def test_a_contradiction_excuses_only_its_facts_and_only_while_they_are_broken() -> None:
    recorded: Facts = {("exit code", "down"): {"code": "2"}, ("exit code", "up"): {"code": "2"}}
    current: Facts = {key: {"code": "0"} for key in recorded}
    excuse = [Contradiction("old", "exit code > down", "", "")]
    assert problems({"old": recorded}, current, excuse) == [
        "old: exit code > up changed code from 2 to 0"
    ]
    assert problems({"old": recorded}, recorded, excuse) == [
        "old: exit code > down holds; remove it from contradictions.py"
    ]
