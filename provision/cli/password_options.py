"""The options that give passwords to the commands of a cluster, with Ansible's names."""

from collections.abc import Callable
from functools import wraps
from typing import Any, cast

import click

from provision.cli.groups import combined
from provision.invocation.invocation import Invocation

_LISTED_IN = ("up", "plan", "bootstrap", "verify", "status", "down", "run")
"""The commands whose help lists the options. All other commands accept them, too."""

# Each entry has the spellings, the metavar (None for a flag) and the help.
_OPTIONS = {
    "ask_become_pass": (("-K", "--ask-become-pass"), None, "Ask for the sudo password of servers."),
    "become_password_file": (
        ("--become-password-file", "--become-pass-file"),
        "FILE",
        "File with the sudo password, or a script that prints it.",
    ),
    "ask_pass": (("--ask-pass",), None, "Ask for the SSH password of servers."),
    "connection_password_file": (
        ("--connection-password-file", "--conn-pass-file"),
        "FILE",
        "File with the SSH password, or a script that prints it.",
    ),
    "ask_vault_pass": (
        ("-J", "--ask-vault-pass", "--ask-vault-password"),
        None,
        "Ask for the vault password of the inventory.",
    ),
    "vault_files": (
        ("--vault-password-file", "--vault-pass-file"),
        "FILE",
        "File with the vault password, or a script that prints it.",
    ),
    "vault_ids": (
        ("--vault-id",),
        "ID@SOURCE",
        "Vault password with an ID, from a file, a script, or 'prompt'. Repeatable.",
    ),
}


class _Option(click.Option):
    """An option that most commands do not list in their help."""

    def get_help_record(self, ctx: click.Context) -> tuple[str, str] | None:
        is_listed = ctx.parent is None or (
            ctx.parent.parent is None and ctx.command.name in _LISTED_IN
        )
        return super().get_help_record(ctx) if is_listed else None


def is_password_option(option: click.Parameter) -> bool:
    """Return whether an option is one of these, and not a command's own."""
    return isinstance(option, _Option)


def password_options[F: Callable[..., Any]](function: F) -> F:
    """Add the options. A command reads them as it begins, so that mistakes precede any prompt."""

    def remember(ctx: click.Context, parameter: click.Parameter, value: Any) -> None:
        if value:
            ctx.meta.setdefault(__name__, {})[parameter.name] = value

    @wraps(function)
    def command(*args: Any, **options: Any) -> Any:
        if ctx := click.get_current_context(silent=True):
            take_passwords(ctx)
        return function(*args, **options)

    for name, (spellings, metavar, text) in reversed(_OPTIONS.items()):
        click.option(
            *spellings,
            name,
            cls=_Option,
            is_flag=metavar is None,
            multiple=name in ("vault_files", "vault_ids"),
            metavar=metavar,
            expose_value=False,
            callback=remember,
            help=text,
        )(command)
    return cast(F, command)


def take_passwords(ctx: click.Context) -> None:
    """Pass on the options that have been parsed since the last call."""
    invocation = ctx.ensure_object(Invocation)
    # --yes trusts unknown host keys in advance.
    invocation.passwords.for_unknown_keys = bool(ctx.params.get("yes"))
    for option, value in ctx.meta.pop(__name__, {}).items():
        invocation.passwords.take(option, value)


def without_duplicates[F: Callable[..., Any]](function: F) -> F:
    """Remove the password options that a command defines itself, with its own meaning."""
    parameters = function.__click_params__  # type: ignore[attr-defined]
    own = {parameter.name for parameter in parameters if not isinstance(parameter, _Option)}
    parameters[:] = [p for p in parameters if not (isinstance(p, _Option) and p.name in own)]
    return function


vault_options = combined(
    without_duplicates,
    click.option(
        "--vault-password-file",
        "--vault-pass-file",
        "vault_files",
        multiple=True,
        metavar="FILE",
        help="File with the vault password, or a script that prints it.",
    ),
    click.option(
        "--vault-id",
        "vault_ids",
        multiple=True,
        metavar="ID@SOURCE",
        help="Vault password with an ID, from a file, a script, or 'prompt'. Repeatable.",
    ),
    click.option(
        "-J",
        "--ask-vault-pass",
        "--ask-vault-password",
        is_flag=True,
        help="Ask for the vault password.",
    ),
)
"""Adds the vault password options to a command."""
