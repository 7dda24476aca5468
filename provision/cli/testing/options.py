"""The options that `provision test` and `provision rehearse` share."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import click

from provision.cli.variables import extra_vars_option

_OPTIONS = (
    click.option("--plain", is_flag=True, help="Create nodes without Docker and Consul."),
    click.option(
        "--up",
        "up_words",
        default="",
        metavar="OPTIONS",
        help="More options of `provision up`, separated by spaces, such as '--memory 4G'.",
    ),
    click.option(
        "--group",
        "groups",
        multiple=True,
        metavar="NAME",
        help="Add all nodes to a group. Repeatable.",
    ),
    click.option(
        "--runner",
        type=click.Choice(["provision", "ansible-playbook"]),
        default="provision",
        show_default=True,
        help="Program that runs the playbook.",
    ),
    click.option("--no-idempotence", is_flag=True, help="Run the playbook only once."),
    click.option(
        "--run-notest", is_flag=True, help="Also run tasks tagged notest or molecule-notest."
    ),
    click.option(
        "--tests",
        multiple=True,
        type=click.Path(),
        metavar="PATH",
        help="File or folder with tests. Repeatable. [default: tests/ of the role or the project]",
    ),
    click.option("--no-tests", is_flag=True, help="Do not run the tests in tests/."),
    click.option("--keep-on-failure", is_flag=True, help="Keep the cluster if the test fails."),
    click.option(
        "--on",
        metavar="NAME",
        help="Use this cluster instead of a throwaway one: create or update it, and keep it.",
    ),
    click.option(
        "--reports",
        type=click.Path(path_type=Path),
        default="reports",
        metavar="FOLDER",
        show_default=True,
        help="Folder for the JUnit and HTML reports.",
    ),
    extra_vars_option,
)


def test_options[F: Callable[..., Any]](function: F) -> F:
    """Add the options that ``run_test`` takes."""
    for option in reversed(_OPTIONS):
        function = option(function)
    return function
