"""The options that name a repository of backups and its password."""

from __future__ import annotations

import os
import sys
from pathlib import Path
from typing import TYPE_CHECKING

import click

from provision.cli.context import settings
from provision.cli.vault_passwords import password_from
from provision.errors import UsageError

if TYPE_CHECKING:
    from provision.data.restic import Repository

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


def open_repository(
    ctx: click.Context, named: str | None, file: str | None, *, creates: bool = False
) -> Repository:
    """Return the repository that the options name, and ask for its password if necessary."""
    from provision.data.restic import Repository, location
    from provision.machines.store import ClusterStore

    place = location(ClusterStore(settings(ctx).workspace, settings(ctx).cluster), named)
    if file is not None:
        return Repository(place, password_from(file, "backup"))
    if any(os.environ.get(f"RESTIC_PASSWORD{suffix}") for suffix in ("", "_FILE", "_COMMAND")):
        return Repository(place, None)
    if password := os.environ.get("PROVISION_PASSPHRASE"):
        return Repository(place, password)
    if not sys.stdin.isatty():
        raise UsageError(
            "backups need a password, and standard input is not a terminal",
            hint="use --password-file FILE, or set $RESTIC_PASSWORD",
        )
    twice = creates and not Path(place, "config").exists()
    if twice:
        click.echo("The first backup sets the password. Keep it: restores need it.", err=True)
    return Repository(
        place,
        click.prompt(
            "Password of the backups", hide_input=True, confirmation_prompt=twice, err=True
        ),
    )
