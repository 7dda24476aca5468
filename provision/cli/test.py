"""provision test: test a playbook or a role on a throwaway cluster."""

from __future__ import annotations

import tempfile
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import click

from provision.cli.context import Settings, common_options, settings
from provision.cli.variables import cluster_extra_vars, extra_vars_option
from provision.errors import EXIT_ABORTED, ProvisionError
from provision.terminal import clean

if TYPE_CHECKING:
    from provision.machines.store import ClusterStore


@click.command("test")
@click.argument("subject", metavar="PLAYBOOK|ROLE_FOLDER", type=click.Path(path_type=Path))
@click.option(
    "--nodes",
    type=click.IntRange(1),
    metavar="N",
    help="Number of nodes. [default: as in provision.yaml, or 3]",
)
@click.option("--plain", is_flag=True, help="Create nodes without Docker and Consul.")
@click.option(
    "--release",
    "releases",
    multiple=True,
    metavar="NAME",
    help="Debian release of the nodes. Repeat it to get one node per release.",
)
@click.option(
    "--group", "groups", multiple=True, metavar="NAME", help="Add all nodes to a group. Repeatable."
)
@click.option(
    "--tests",
    multiple=True,
    type=click.Path(path_type=Path),
    metavar="PATH",
    help="File or folder with tests. Repeatable. [default: tests/ of the role or the project]",
)
@click.option("--keep-on-failure", is_flag=True, help="Keep the cluster if the test fails.")
@click.option(
    "--reports",
    type=click.Path(path_type=Path),
    default="reports",
    metavar="FOLDER",
    show_default=True,
    help="Folder for the JUnit and HTML reports.",
)
@extra_vars_option
@common_options
@click.pass_context
def command(
    ctx: click.Context,
    /,
    subject: Path,
    nodes: int | None,
    plain: bool,
    releases: tuple[str, ...],
    groups: tuple[str, ...],
    tests: tuple[Path, ...],
    keep_on_failure: bool,
    reports: Path,
    extra_vars: tuple[str, ...],
) -> int:
    """Test a playbook or role on a throwaway cluster.

    This creates a cluster with the settings of provision.yaml, runs the playbook twice, runs the
    tests in tests/, and removes the cluster, also after Ctrl-C. The cluster has a new name, so
    --cluster has no effect, and existing clusters and servers are not used.

    The exit code is 2 if a task or a test fails, 3 if the only fault is that the second run changes
    something, and 4 if the playbook is not valid.
    """
    from provision.cli.throwaway import inputs, process, stages
    from provision.cluster.workspace import workspace
    from provision.report.files import prepare

    given = settings(ctx)
    inputs.require_subject(subject)
    inputs.require_groups(groups)
    inputs.refuse_addresses(cluster_extra_vars(extra_vars))
    test_paths = inputs.find_tests(subject, tests)
    root = workspace()
    name = inputs.unused_name(root)
    common = Settings(name, given.verbosity, given.color, passwords=given.passwords)
    common.workspace = root
    common.file, notes = inputs.declare(given.file, name, nodes, releases)
    for report in stages.REPORTS:
        prepare(reports / report)
    for report in stages.REPORTS:  # A stage that does not run must not seem to have passed.
        (reports / report).unlink(missing_ok=True)
    if given.named:
        notes.append(f"the test does not use cluster {given.named}")
    if not test_paths:
        notes.append("there are no tests in tests/; add a file such as tests/test_web.py")
    for note in notes:
        click.echo(clean(f"note: {note}"), err=True)

    with (
        process.deferred_signals() as interruption,
        tempfile.TemporaryDirectory(prefix="provision-test-") as scratch,
    ):
        trial = stages.Trial(
            common=common,
            subject=subject,
            tests=test_paths,
            extra_vars=extra_vars,
            groups=groups,
            releases=releases,
            plain=plain,
            reports=reports,
            scratch=Path(scratch),
        )
        ending = process.run_in_child(partial(stages.run, trial), interruption)
        errors = [ending.error] if ending.error else []
        if keep_on_failure and ending.error and trial.store.state_file.exists():
            click.echo(f"\nkept cluster {name}; `provision --cluster {name} ssh 1` opens a shell")
            click.echo(f"remove it later with `provision --cluster {name} down`")
        elif trial.store.directory.exists():
            errors += _remove(trial.store)
    if errors:
        error = ProvisionError("\n".join(errors))
        error.exit_code = ending.exit_code or 1
        raise error
    if ending.exit_code == EXIT_ABORTED:
        raise click.Abort
    click.secho(clean(f"{subject} passed; the reports are in {reports}"), fg="green", bold=True)
    return 0


def _remove(store: ClusterStore) -> list[str]:
    """Remove the throwaway cluster, and return the errors."""
    from provision.cluster.down import down

    with suppress(OSError):  # The terminal is gone after SIGHUP.
        click.echo(f"\nremoving cluster {store.name}")
    try:
        down(store.root, store.name, accept=None, progress=lambda machine, line: None)
    except ProvisionError as error:
        return [
            f"cannot remove the throwaway cluster: {error.message}",
            f"hint: run `provision --cluster {store.name} down` to try again",
        ]
    return []
