"""provision verify: check that a cluster works, and print the results."""

from pathlib import Path
from typing import Any

import click

from provision.cli.context import common_options, settings
from provision.cli.html_report import html_option
lazy from provision.commands.verify import VerifyRequest, verify


@click.command("verify")
@click.argument("paths", nargs=-1, type=click.Path())  # pathlib would collapse // in a test's ID.
@click.option(
    "-k", "keyword", metavar="EXPRESSION", help="Run only matching checks, like pytest's -k."
)
@click.option(
    "--junit", type=click.Path(path_type=Path), metavar="FILE", help="Write a JUnit XML report."
)
@click.option(
    "--json",
    "json_report",
    type=click.Path(path_type=Path),
    metavar="FILE",
    help="Write a JSON report.",
)
@click.option(
    "--all-pairs",
    is_flag=True,
    help="Test the network between all pairs of nodes, instead of three peers per node.",
)
@click.option("--no-builtin", is_flag=True, help="Run only your own tests in PATHS.")
@html_option
@common_options
@click.pass_context
def command(ctx: click.Context, /, **options: Any) -> int:
    """Check that the cluster works.

    PATHS are your own pytest-testinfra test files or folders. They can use the fixtures `host` and
    `cluster`. FILE::TEST runs one test, without the built-in checks.

    The exit code is 0 if every check passes, otherwise 2. -v lists all checks and nodes.

    \b
    Examples:
      provision verify                     # run the built-in checks
      provision verify tests/              # also run your own tests
      provision verify --junit report.xml  # write a report for CI
    """
    return verify(VerifyRequest(**options), settings(ctx)).exit_code
