"""Groups of commands, with suggestions for misspelled names."""

from __future__ import annotations

import importlib
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

import click

from provision.errors import UsageError, did_you_mean

if TYPE_CHECKING:
    from click.shell_completion import CompletionItem

Table = Mapping[str, tuple[str, str]]
"""Maps a command's name to ``module:attribute`` and its one-line help."""

_SERVICE_GUESSES = {
    "logs": "service logs SERVICE",
    "log": "service logs SERVICE",
    "scale": "service scale SERVICE=NUMBER",
    "inspect": "service inspect SERVICE",
    "restart": "service update --force SERVICE",
}
DOCKER_GUESSES = {
    **_SERVICE_GUESSES,
    **{f"deploy {name}": arguments for name, arguments in _SERVICE_GUESSES.items()},
    "ps": "stack ps STACK",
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


class CommandGroup(click.Group):
    """List commands in the order of their definition, and suggest a name for a misspelled one."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(self.commands)

    def command_summaries(self, ctx: click.Context) -> list[tuple[str, str]]:
        """Return the name and the first sentence of the help of each visible command."""
        return [
            (name, command.get_short_help_str(1000))
            for name, command in self.commands.items()
            if not command.hidden
        ]

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        with formatter.section("Commands"):
            formatter.write_dl(self.command_summaries(ctx))

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem]:
        """Complete names of commands without importing the commands."""
        from click.shell_completion import CompletionItem

        names = [
            CompletionItem(name, help=summary)
            for name, summary in self.command_summaries(ctx)
            if name.startswith(incomplete)
        ]
        return names + click.Command.shell_complete(self, ctx, incomplete)

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        names = self.list_commands(ctx)
        name = args[0] if args else ""
        if name not in names and not name.startswith("-") and not ctx.resilient_parsing:
            raise UsageError(
                f"there is no command '{ctx.command_path} {name}'",
                hint=_docker_hint(ctx, name)
                or did_you_mean(name, dict(self.command_summaries(ctx)))
                or f"run `{ctx.command_path} --help` to list the commands",
            )
        return super().resolve_command(ctx, args)


class LazyGroup(CommandGroup):
    """Import a command only when it runs, so that help and completion are fast.

    Parameters:
        package: the package of the modules in the table.
        table: the commands, in the order in which help lists them.
        unlisted: maps the names of hidden commands to ``module:attribute``.
    """

    def __init__(
        self,
        *args: Any,
        package: str,
        table: Table,
        unlisted: Mapping[str, str] | None = None,
        **options: Any,
    ) -> None:
        super().__init__(*args, **options)
        self._package = package
        self._table = table
        self._locations = {name: entry[0] for name, entry in table.items()} | dict(unlisted or {})

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(self._locations)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        if cmd_name not in self._locations:
            return None
        module, _, attribute = self._locations[cmd_name].partition(":")
        command: click.Command = getattr(
            importlib.import_module(f"{self._package}.{module}"), attribute
        )
        return command

    def command_summaries(self, ctx: click.Context) -> list[tuple[str, str]]:
        return [(name, text) for name, (_, text) in self._table.items()]
