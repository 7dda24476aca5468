"""provision play: run playbooks, with the options of ansible-playbook."""

from pathlib import Path
from typing import Any

import click

from provision.cli.connection_options import connection_options, scheduler_options
from provision.cli.context import check_option, common_options, extra_vars_option, settings
from provision.cli.groups import combined
from provision.cli.html_report import html_file_option
from provision.cli.inventory import sources_option
from provision.cli.password_options import vault_options
lazy from provision.commands.play import play
lazy from provision.commands.play_request import PlayRequest


def _validate_profile(ctx: click.Context, option: click.Parameter, value: str | None) -> str | None:
    if value and not value.endswith((".json", ".html")):
        raise click.BadParameter(
            f"'{value}' is not a .json or .html file; write --profile=FILE, or put --profile after "
            "the playbooks"
        )
    return value


play_options = combined(
    sources_option,
    click.option("-l", "--limit", metavar="PATTERN", help="Run only on these hosts."),
    click.option(
        "-t", "--tags", multiple=True, metavar="TAGS", help="Run only tasks with these tags."
    ),
    click.option("--skip-tags", multiple=True, metavar="TAGS", help="Skip tasks with these tags."),
    check_option,
    click.option("-D", "--diff", is_flag=True, help="Show the changes in files."),
    click.option("--exit-on-change", is_flag=True, help="Exit with code 3 if something changes."),
    click.option(
        "-f",
        "--forks",
        type=click.IntRange(1),
        metavar="N",
        help="Number of hosts to run on in parallel. [default: 50]",
    ),
    connection_options,
    click.option("--start-at-task", metavar="NAME", help="Skip the tasks before this one."),
    click.option(
        "--force-handlers", is_flag=True, help="Run notified handlers even after a failure."
    ),
    click.option(
        "--resume-handlers/--no-resume-handlers",
        default=True,
        help="Run or discard the pending handlers of a failed or killed run. [default: run]",
    ),
    click.option("--flush-cache", is_flag=True, help="Delete the cached facts of all hosts."),
    click.option("--syntax-check", is_flag=True, help="Check the playbooks without running them."),
    click.option(
        "--strict",
        is_flag=True,
        help="Treat mistakes that Ansible accepts as errors, such as an unknown tag or a "
        "misspelled parameter of a task that does not run.",
    ),
    click.option("--list-tasks", is_flag=True, help="List the tasks without running them."),
    click.option("--list-tags", is_flag=True, help="List the tags without running tasks."),
    click.option("--list-hosts", is_flag=True, help="List the hosts without running tasks."),
    click.option("--step", is_flag=True, help="Ask before each task."),
    click.option(
        "--junit", type=click.Path(path_type=Path), metavar="FILE", help="Write a JUnit XML report."
    ),
    click.option(
        "--json",
        "json_lines",
        type=click.Path(path_type=Path),
        metavar="FILE",
        help="Write events as JSON lines.",
    ),
    click.option(
        "--profile",
        is_flag=False,
        flag_value="",
        metavar="[=FILE]",
        callback=_validate_profile,
        is_eager=True,
        help="Show how long tasks take, or write the times to a file: .json for Chrome's trace "
        "viewer, or .html.",
    ),
    scheduler_options,
    extra_vars_option,
    vault_options,
    html_file_option,
    common_options,
    click.option(
        "--code-quality",
        type=click.Path(path_type=Path),
        metavar="FILE",
        help="Write a code quality report for GitLab.",
    ),
)
"""Adds the options, whose values are the fields of a ``PlayRequest``."""


@click.command("play")
@click.argument("playbooks", nargs=-1, required=True, type=click.Path(path_type=Path))
@play_options
@click.pass_context
def command(ctx: click.Context, /, **options: Any) -> int:
    """Run Ansible playbooks.

    Options, output, and exit codes are those of `ansible-playbook`: the exit code is 0 if all hosts
    succeed, 2 if a host fails, and 4 if a host is unreachable or a playbook or an inventory is not
    valid. Unlike `ansible-playbook`, it exits with 5 if no play has any hosts because the
    inventory is missing or empty, a pattern names an unknown host, or --limit excludes all hosts.

    \b
    Examples:
      provision play site.yml                 # run on the cluster
      provision play site.yml --check --diff  # show what would change
      provision play site.yml -i hosts.ini    # run on another inventory
    """
    settings(ctx).ansible_errors = True
    return play(PlayRequest(**options), settings(ctx)).exit_code
