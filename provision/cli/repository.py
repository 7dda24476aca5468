"""The options that name a repository of backups, and the passwords of all backups."""

import os
import sys
from functools import partial
from pathlib import Path

import click

from provision.cli.context import settings
from provision.errors import DataError, UsageError
from provision.invocation.vault_passwords import password_from
lazy from provision.data.restic import Repository, location
lazy from provision.inventory.vault import DEFAULT_ID, Vault, is_encrypted

repository_option = click.option(
    "-r",
    "--repository",
    metavar="PLACE",
    help="Folder or other restic repository. [env: RESTIC_REPOSITORY; default: that of the last "
    "backup, or ~/.local/share/provision/backups/CLUSTER]",
)
password_option = click.option(
    "--password-file",
    metavar="FILE",
    help="File with the password of the backups, or a script that prints it. [default: ask, or use "
    "$RESTIC_PASSWORD or $PROVISION_PASSPHRASE]",
)
file_password_option = click.option(
    "--password-file",
    metavar="FILE",
    help="File with the password of the backup, or a script that prints it. [default: ask, or use "
    "$PROVISION_PASSPHRASE]",
)


def open_repository(
    ctx: click.Context, named: str | None, file: str | None, *, creates: bool = False
) -> Repository:
    """Return the repository that the options name, and ask for its password if necessary."""
    place = location(settings(ctx).store, named)
    password = _password(place, file, creates=creates)
    return Repository(place, password, partial(click.echo, err=True))


def _password(place: str, file: str | None, *, creates: bool) -> str | None:
    """Return the password, or None if restic's own variables have it."""
    if file is not None:
        return password_from(file, "backup")
    if any(os.environ.get(f"RESTIC_PASSWORD{suffix}") for suffix in ("", "_FILE", "_COMMAND")):
        return None
    if password := os.environ.get("PROVISION_PASSPHRASE"):
        return password
    if not sys.stdin.isatty():
        raise UsageError(
            "backups need a password, and standard input is not a terminal",
            hint="use --password-file FILE, or set $RESTIC_PASSWORD",
        )
    twice = creates and not Path(place, "config").exists()
    if twice:
        click.echo("The first backup sets the password. Keep it: restores need it.", err=True)
    return str(
        click.prompt(
            "Password of the backups", hide_input=True, confirmation_prompt=twice, err=True
        )
    )


def vault_to_write(option: str, file: str | None = None) -> Vault:
    """Return the vault that encrypts a backup's file.

    Parameters:
        option, file: the command's option for a password file, and its value.

    Raises:
        UsageError: there is no password, and standard input is not a terminal.
    """
    if vault := _file_vault(file, confirm=True):
        return vault
    raise UsageError(
        "the backup needs a password, because it contains secrets, and standard input is not a "
        "terminal",
        hint=f"use {option} FILE, or set $PROVISION_PASSPHRASE",
    )


def vault_to_read(backup: Path, option: str, file: str | None = None) -> Vault | None:
    """Return the vault that decrypts a backup's file, or None if that is not encrypted.

    Raises:
        DataError: there is no password, and standard input is not a terminal.
    """
    try:
        with backup.open("rb") as stream:
            needs_password = is_encrypted(stream.read(64))
    except OSError:  # The command that reads it reports that.
        return None
    if not needs_password:
        return None
    if vault := _file_vault(file, confirm=False):
        return vault
    raise DataError(
        f"{backup} is encrypted, and no vault password was given",
        hint=f"use {option} FILE, or set $PROVISION_PASSPHRASE",
    )


def _file_vault(file: str | None, *, confirm: bool) -> Vault | None:
    """Return a vault with the password from a file, the environment or the terminal, or None."""
    if file is not None:
        password = password_from(file, "backup")
    else:
        password = os.environ.get("PROVISION_PASSPHRASE", "")
    if not password and sys.stdin.isatty():
        password = click.prompt(
            "Password of the backup", hide_input=True, confirmation_prompt=confirm, err=True
        )
    return Vault({DEFAULT_ID: password}) if password else None
