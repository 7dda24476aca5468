"""Groups of commands, and the spellings and option rules that all commands share."""

import importlib
from collections.abc import Callable, Mapping, Sequence
from functools import cache
from typing import Any

import click
lazy from click.shell_completion import CompletionItem

from provision import workflow_commands
from provision.errors import UsageError, did_you_mean

Table = Mapping[str, tuple[str, str]]
"""Maps a command's name to ``module:attribute`` and its one-line help."""

SYNONYMS = {"rm": "remove", "remove": "rm", "ls": "list", "list": "ls"}
"""A group that has one of these commands also accepts the other name."""

DATA_COMMANDS = frozenset(
    {
        *("docker", "env", "scp", "ssh", "cluster export", "deploy exec"),
        *("consul backup", "consul env", "swarm backup"),
        *("machine config", "machine env", "machine inspect", "machine scp", "machine ssh"),
    }
)
"""Commands whose stdout can be any bytes, which a script needs unchanged on GitHub Actions too."""

_SERVICE_GUESSES = {
    "log": "service logs SERVICE",
    "scale": "service scale SERVICE=NUMBER",
    "inspect": "service inspect SERVICE",
    "restart": "service update --force SERVICE",
}
DOCKER_GUESSES = {
    **_SERVICE_GUESSES,
    **{f"deploy {name}": arguments for name, arguments in _SERVICE_GUESSES.items()},
    "deploy logs": "service logs SERVICE",
    "deploy ls": "stack ls",
    "deploy ps": "stack ps STACK",
    "deploy services": "stack services STACK",
    "ps": "stack ps STACK",
    "service": "service ...",
    "services": "service ls",
    "stacks": "stack ls",
    **{name: f"{name} ls" for name in ("stack", "secret", "config", "network", "volume")},
}
"""Maps commands that users expect to the arguments of `provision docker` that do the job."""


def _docker_hint(ctx: click.Context, name: str) -> str | None:
    guess = f"{ctx.info_name} {name}" if ctx.parent else name
    if guess == "rollback":
        return "run `provision deploy rollback STACK`"
    return f"run `provision docker {DOCKER_GUESSES[guess]}`" if guess in DOCKER_GUESSES else None


def combined[F: Callable[..., Any]](*options: Callable[[Any], Any]) -> Callable[[F], F]:
    """Return a decorator that adds several options, as if they were written in this order."""

    def add(function: F) -> F:
        for option in reversed(options):
            function = option(function)
        return function

    return add


def _check_seconds(ctx: click.Context, _: click.Parameter, value: float | None) -> float | None:
    if value is not None and value < 0:
        raise click.BadParameter(f"use 0 or more seconds, not {value:g}")
    return value


def _require_port(ctx: click.Context, _: click.Parameter, value: int | None) -> int | None:
    if value is not None and not 0 <= value <= 65535:
        raise click.BadParameter(f"use a port from 1 to 65535, not {value}")
    return value


_VALIDATORS = {"timeout": _check_seconds, "port": _require_port}


@cache
def with_conventions(command: click.Command) -> click.Command:
    """Add -C to --check and --yes to a ``gated`` command, and validate timeouts and ports."""
    options = {name: option for option in command.params for name in option.opts}
    if "--check" in options and "-C" not in options:
        options["--check"].opts.insert(0, "-C")
    is_gated = getattr(command.callback, "is_gated", False)
    if is_gated and "--yes" not in options:
        text = "Do not ask if a step needs confirmation."
        command.params.append(click.Option(["-y", "--yes"], is_flag=True, help=text))
    if is_gated and "--delete-volumes" not in options:  # Few need it, and the refusal names it.
        command.params.append(click.Option(["--delete-volumes"], is_flag=True, hidden=True))
    for option in command.params:
        if isinstance(option.type, click.types.IntParamType | click.types.FloatParamType):
            option.callback = option.callback or _VALIDATORS.get(str(option.name))
    return command


class CommandGroup(click.Group):
    """List commands in the order of their definition, and suggest a name for a misspelled one.

    Parameters:
        first: the main commands, which help lists before the others.
    """

    def __init__(self, *args: Any, first: Sequence[str] = (), **options: Any) -> None:
        super().__init__(*args, **options)
        self._first = first

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(dict.fromkeys([*self._first, *self.commands]))

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        command = self._load(cmd_name) or self._load(SYNONYMS.get(cmd_name, ""))
        return command and with_conventions(command)

    def _load(self, name: str) -> click.Command | None:
        return self.commands.get(name)

    def command_summaries(self, ctx: click.Context) -> list[tuple[str, str]]:
        """Return the name and the first sentence of the help of each visible command."""
        return [
            (name, self.commands[name].get_short_help_str(1000))
            for name in self.list_commands(ctx)
            if not self.commands[name].hidden
        ]

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        with formatter.section("Commands"):
            formatter.write_dl(self.command_summaries(ctx))

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem]:
        """Complete names of commands without importing the commands."""
        names = [
            CompletionItem(name, help=summary)
            for name, summary in self.command_summaries(ctx)
            if name.startswith(incomplete)
        ]
        return names + click.Command.shell_complete(self, ctx, incomplete)

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        name = args[0] if args else ""
        if not (self.get_command(ctx, name) or name.startswith("-") or ctx.resilient_parsing):
            raise UsageError(
                f"there is no command '{ctx.command_path} {name}'",
                hint=_docker_hint(ctx, name)
                or did_you_mean(name, dict(self.command_summaries(ctx)))
                or f"run `{ctx.command_path} --help` to list the commands",
            )
        path = f"{self.name} {name}" if ctx.parent else name
        if path in DATA_COMMANDS:
            workflow_commands.pass_data()
        return super().resolve_command(ctx, args)


class LazyGroup(CommandGroup):
    """Import a command only when it runs, so that help and completion are fast.

    Parameters:
        package: the package of the modules in the table.
        table: the commands, in the order in which help lists them.
    """

    def __init__(self, *args: Any, package: str, table: Table, **options: Any) -> None:
        super().__init__(*args, **options)
        self._package = package
        self._table = table

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(self._table)

    def _load(self, name: str) -> click.Command | None:
        if name not in self._table:
            return None
        module, _, attribute = self._table[name][0].partition(":")
        command: click.Command = getattr(
            importlib.import_module(f"{self._package}.{module}"), attribute
        )
        return command

    def command_summaries(self, ctx: click.Context) -> list[tuple[str, str]]:
        return [(name, text) for name, (_, text) in self._table.items()]
