"""Options have priority over environment variables, at every position on the command line."""

import sys
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor

import click
import pytest

from provision.cli.app import COMMANDS, cli
from provision.cli.output import progress
from provision.invocation.invocation import CLUSTER_COMMANDS, Invocation


def command_paths(group: click.Group, above: tuple[str, ...] = ()) -> Iterator[tuple[str, ...]]:
    """Yield the path of each command, such as ``("swarm", "tokens")``."""
    context = click.Context(group)
    for name in group.list_commands(context):
        yield (*above, name)
        command = group.get_command(context, name)
        if isinstance(command, click.Group):
            yield from command_paths(command, (*above, name))


def parse(path: Sequence[str], options: Sequence[str] = (), after: int = 0) -> click.Context:
    """Parse a command line without running it, and return the command's context.

    Parameters:
        options: extra words to insert into the command line.
        after: the number of command names that come before the options.
    """
    command: click.Command = cli
    context = None
    for depth, name in enumerate(("provision", *path)):
        if context is not None:
            assert isinstance(command, click.Group)
            subcommand = command.get_command(context, name)
            assert subcommand is not None
            command = subcommand
        words = list(options) if depth == after else []
        context = command.make_context(
            name,
            words,
            context,
            obj=context.obj if context else Invocation(),
            resilient_parsing=True,
        )
    assert context is not None
    return context


@pytest.mark.parametrize("path", list(command_paths(cli)), ids=" ".join)
def test_an_option_has_priority_over_its_environment_variable_at_every_position(
    path: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    variables = {
        option.opts[0]: str(option.envvar)
        for depth in range(len(path) + 1)
        for option in parse(path[:depth]).command.params
        if isinstance(option, click.Option) and option.envvar
    }
    assert "--cluster" in variables
    for option, variable in variables.items():
        setting = option.strip("-")
        monkeypatch.setenv(variable, "from-environment")
        assert getattr(parse(path).obj, setting) == "from-environment"
        for after in range(len(path) + 1):
            context = parse(path, [option, "from-option"], after)
            assert getattr(context.obj, setting) == "from-option", f"{option} after {path[:after]}"


@pytest.mark.parametrize("value", ["1", "0", "anything"])
def test_no_color_works_with_any_value(value: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("NO_COLOR", value)
    assert parse(["status"]).obj.color is False


def test_suggested_commands_contain_the_cluster_option() -> None:
    without_cluster = {"ls", "doc", "doctor", "init", "use", "completion", "test", "rehearse"}
    assert {*CLUSTER_COMMANDS.split("|")} == COMMANDS.keys() - without_cluster
    hint = "`provision docker service ls`, PAGE=two provision deploy example, provision-x"
    assert Invocation(named="demo").with_cluster(hint) == (
        "`provision --cluster demo docker service ls`, "
        "PAGE=two provision --cluster demo deploy example, provision-x"
    )
    assert Invocation().with_cluster(hint) == hint


def test_no_color_applies_to_progress_from_other_threads(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def output_on_terminal(*arguments: str) -> str:
        parse(["down"], arguments)
        with ThreadPoolExecutor(1) as pool:
            pool.submit(progress, "node-1", "removed").result()
        return capsys.readouterr().out

    monkeypatch.delenv("NO_COLOR", raising=False)
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    assert output_on_terminal("--no-color") == "node-1: removed\n"
    assert "\x1b[36m" in output_on_terminal()
    monkeypatch.setenv("NO_COLOR", "1")
    assert output_on_terminal() == "node-1: removed\n"
