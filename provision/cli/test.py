"""provision test: test a playbook or a role on a throwaway cluster."""

from functools import partial
from pathlib import Path
from typing import Any
lazy import tempfile

import click

from provision.cli.context import common_options, settings
from provision.cli.trial_options import read_options, read_play_options, trial_options
lazy from provision.rehearsal.request import RehearsalRequest, needs_rehearsal
lazy from provision.rehearsal.stages import rehearse
lazy from provision.testing.molecule import sequence
lazy from provision.testing.molecule.request import find_scenario, for_scenario, read_scenario
lazy from provision.testing.request import for_subject
lazy from provision.testing.trial import run_trial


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
@trial_options
@common_options
@click.pass_context
def command(ctx: click.Context, /, **values: Any) -> None:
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
    options, invocation = read_options(ctx, **values), settings(ctx)
    if path := find_scenario(options, invocation):
        scratch = Path(ctx.with_resource(tempfile.TemporaryDirectory(prefix="provision-test-")))
        scenario = read_scenario(path, scratch, values["releases"], options, invocation)
        own = {words: read_play_options(ctx, words) for words in scenario.all_arguments}
        request = for_scenario(scenario, path, own[scenario.arguments], options, invocation)
        run_trial(request, invocation, partial(sequence.run, scenario, own))
    elif values["arguments"] and not options.play.playbooks:
        raise click.UsageError("Missing argument 'PLAYBOOKS'.")
    elif needs_rehearsal(options, invocation):
        rehearse(RehearsalRequest(options, command="test"), invocation)
    else:
        run_trial(for_subject(options, invocation), invocation)
