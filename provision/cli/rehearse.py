"""provision rehearse: run a playbook on machines that take the places of an inventory's servers."""

from dataclasses import replace
from typing import Any

import click

from provision.cli.context import common_options, settings
from provision.cli.trial_options import read_options, trial_options
from provision.errors import UsageError
lazy from provision.rehearsal.request import RehearsalRequest
lazy from provision.rehearsal.since import SinceRequest, measure
lazy from provision.rehearsal.stages import rehearse

_EXIT_CHANGED = 3


@click.command("rehearse", context_settings={"ignore_unknown_options": True})
@click.argument("arguments", nargs=-1, type=click.UNPROCESSED, metavar="PLAYBOOK [PLAY_OPTIONS]")
@click.option(
    "-i",
    "--inventory",
    "inventories",
    multiple=True,
    metavar="INVENTORY",
    help="Inventory of the servers. [default: the one in provision.yaml, or else in ansible.cfg]",
)
@click.option(
    "--release",
    metavar="NAME",
    help="System of the hosts that have no machine_release. [default: bookworm]",
)
@click.option(
    "--since",
    metavar="REVISION",
    help="Start with machines that have this git revision, and report what the working tree "
    "changes on them.",
)
@click.option(
    "--no-leftovers", is_flag=True, help="With --since, do not compare with new machines."
)
@click.option(
    "--all-hosts", is_flag=True, help="Give every host a machine, instead of choosing some."
)
@click.option("--exit-on-change", is_flag=True, help="Exit with code 3 if something changes.")
@trial_options
@common_options
@click.pass_context
def command(
    ctx: click.Context,
    /,
    inventories: tuple[str, ...],
    release: str | None,
    since: str | None,
    no_leftovers: bool,
    all_hosts: bool,
    exit_on_change: bool,
    **options: Any,
) -> int:
    """Try a playbook on new machines that take the places of your servers.

    This creates a machine for each host of the inventory, with the host's login, names and
    addresses. It runs the playbook twice, runs the tests in tests/, and removes the machines. The
    inventory stays as it is, and none of its servers is contacted. Hosts in swarm_managers and
    swarm_workers also get Docker and Consul. The last lines name what differs from new servers.
    A unit, a container or a swarm service that does not work afterward fails the rehearsal.

    Of more than 12 hosts, one stands for all that run the same tasks with the same variables. With
    --since, only the hosts that your edits reach count. `provision plan --rehearse --playbook`
    shows this choice.

    With --since, the machines first get that revision of your repository. The last lines then show
    the files, packages, users, units, ports and containers that your edits change, and what they
    leave behind. What that revision had broken already does not fail the rehearsal.

    The versions that requirements.yml requires are installed into a cache. If the project
    has a file vault-substitutes.yml, its unencrypted values replace everything that is encrypted,
    and no vault password is read. `provision init --with substitutes` writes that file.

    PLAY_OPTIONS are options of `provision play`, such as --tags. With --limit, only these hosts get
    machines. The exit codes are those of `provision test`.

    \b
    Examples:
      provision rehearse site.yml
      provision rehearse site.yml --since main
      provision rehearse site.yml -i production --limit web
      provision rehearse site.yml --on try    # keep them as cluster "try"
    """
    if since is None and no_leftovers:
        raise UsageError("--no-leftovers needs --since", hint="add `--since main`, or omit it")
    given = read_options(ctx, releases=[release] if release else [], **options)
    request = RehearsalRequest(given, inventories, all_hosts=all_hosts)
    if since is None:  # --exit-on-change is then an option of `provision play`.
        play = replace(given.play, exit_on_change=exit_on_change)
        rehearse(request.changing(play=play), settings(ctx))
        return 0
    _, report = measure(SinceRequest(request, since, not no_leftovers), settings(ctx))
    return _EXIT_CHANGED if exit_on_change and report.has_changes else 0
