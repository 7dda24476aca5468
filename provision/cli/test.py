"""provision test: test a playbook or a role on a throwaway cluster."""

from typing import Any

import click

from provision.cli.context import common_options
from provision.cli.testing.options import test_options
lazy from provision.cli.testing.front_end import run_test


@click.command("test", context_settings={"ignore_unknown_options": True})
@click.argument(
    "arguments", nargs=-1, type=click.UNPROCESSED, metavar="[PLAYBOOK|ROLE|SCENARIO] [PLAY_OPTIONS]"
)
@click.option(
    "--nodes",
    type=click.IntRange(1),
    metavar="N",
    help="Number of nodes. [default: as in provision.yaml, or 3]",
)
@click.option(
    "--release",
    "releases",
    multiple=True,
    metavar="NAME",
    help="Debian or Ubuntu release of the nodes. Repeat it to get one node per release.",
)
@test_options
@common_options
@click.pass_context
def command(ctx: click.Context, /, **options: Any) -> None:
    """Test a playbook, role or scenario on new nodes.

    This creates a cluster with the settings of provision.yaml, runs the playbook twice, runs the
    tests in tests/, and removes the cluster, also after Ctrl-C. The cluster has a new name, so
    --cluster has no effect, and existing clusters and servers are not used. To test with the
    hosts of your inventory, use `provision rehearse`.

    ROLE is a role's folder. PLAY_OPTIONS are options of `provision play`, such as --tags.

    SCENARIO is a Molecule scenario's folder. It runs with its own steps and checks, on the images
    of its platforms, or else on machines without Docker and Consul. In the checkout of a role or
    collection, the default is molecule/default.

    The exit code is 2 if a task or a test fails or all tests are skipped, 3 if the only fault is
    that the second run changes something, and 4 if the playbook is not valid.

    \b
    Examples:
      provision test site.yml
      provision test roles/nginx --plain  # omit Docker and Consul
    """
    run_test(ctx, **options)
