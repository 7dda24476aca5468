"""The options that name a repository of backups and its password."""

from __future__ import annotations

import os
import sys
from dataclasses import replace
from functools import partial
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
    from provision.data.restic import Repository, location, only_place
    from provision.machines.store import ClusterStore

    store = ClusterStore(settings(ctx).workspace, settings(ctx).cluster)
    is_named = named or os.environ.get("RESTIC_REPOSITORY")
    is_in_file = not is_named and os.environ.get("RESTIC_REPOSITORY_FILE")
    # 0.5.0 ignored this variable, so it may be meant for another use of restic.
    earlier = only_place(store) if is_in_file else None
    try:
        place, problem = location(store, named), ""
    except UsageError as error:
        if not earlier:
            raise
        place, problem = location(store, earlier), error.message
    password = _password(place, file, creates=creates)
    repository = Repository(place, password, partial(click.echo, err=True))
    if earlier and not problem:
        problem = _obstacle(ctx, repository, earlier, creates=creates)
    if earlier and problem:
        settings(ctx).warn(f"using {earlier}, and not $RESTIC_REPOSITORY_FILE: {problem}")
        return replace(repository, location=earlier)
    return repository


def _obstacle(ctx: click.Context, repository: Repository, earlier: str, *, creates: bool) -> str:
    """Return why a repository cannot take the place of the one with the earlier backups, or ""."""
    from provision.data.contents import entries
    from provision.data.restic import NoRepository, RepositoryError, is_same_place

    if is_same_place(str(repository), earlier):
        return ""
    cluster = settings(ctx).cluster
    try:
        has_backups = any(entry.cluster == cluster for entry in entries(repository))
    except NoRepository:
        has_backups = False
    except (UsageError, RepositoryError) as error:  # The credentials are for the earlier place.
        return error.message
    if has_backups:
        return ""
    if not creates:
        return f"{repository} has no backup of cluster {cluster}"
    settings(ctx).warn(
        f"$RESTIC_REPOSITORY_FILE selects {repository}, but the earlier backups are in {earlier}"
    )
    return ""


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
