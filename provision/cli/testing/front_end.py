"""Turn the command line of `provision test` or `rehearse` into a trial, and run it."""

import os
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import click

from provision import grouping
from provision.cli import rehearsal_vault
from provision.cli.ansible_cfg import AS_ANSIBLE, read_settings
from provision.cli.cluster_inventory import has_inventory_machines, is_rehearsal
from provision.cli.context import Settings, settings
from provision.cli.isolation import Isolation
from provision.cli.output import steps
from provision.cli.testing import (
    inputs,
    project_servers,
    rehearsal_inputs,
    runners,
    scenario_options,
)
from provision.cli.testing.commands import ClusterCommands
from provision.cluster.project.project_file import ProjectFile
from provision.errors import ProvisionError, UsageError
from provision.inventory.vault import Vault
from provision.machines.places import PENDING_HANDLERS_FILE, cluster_folder
from provision.machines.releases import release
from provision.machines.store import ClusterStore
from provision.notices import Notice, announce, kept_by
from provision.processes import folder_for_sockets
from provision.terminal import clean
from provision.testing import checkout, discovery, stages
from provision.testing.molecule import sequence
from provision.testing.molecule.scenario import Scenario
from provision.testing.tools import Observer
lazy from provision.cluster.commands.throwaway import declare, end_lease, throwaway
lazy from provision.cluster.project.workspace import workspace
lazy from provision.machines.docker.guests import recorded


def run_test(
    ctx: click.Context,
    /,
    arguments: tuple[str, ...],
    *,
    plain: bool,
    releases: tuple[str, ...],
    up_words: str,
    groups: tuple[str, ...],
    runner: str,
    no_idempotence: bool,
    run_notest: bool,
    tests: tuple[str, ...],
    no_tests: bool,
    keep_on_failure: bool,
    on: str | None,
    reports: Path,
    extra_vars: tuple[str, ...],
    nodes: int | None = None,
    rehearsed: Sequence[str] | None = None,
    observing: Callable[[ClusterStore], Observer] | None = None,
) -> None:
    """Run a test, given the values of the command's options.

    Parameters:
        rehearsed: the values of -i for `provision rehearse`; None for `provision test`.
        observing: returns the ``Trial.observer`` of the test's cluster.
    """
    given = settings(ctx)
    inputs.require_cluster_name(on)
    inputs.require_groups(groups)
    is_checkout = bool(checkout.Checkout.around(Path()).folders)
    # A role that has lost its tasks/main.yml must not pass with the checks of an empty cluster.
    parts = ("defaults", "handlers", "tasks", "templates")
    is_checkout |= any(Path(part).is_dir() for part in parts) and not any(
        Path().glob("tests/**/*.py")
    )
    by_default = is_checkout and not (tests or given.file.exists) and rehearsed is None
    path, options = scenario_options.find_scenario(arguments, by_default=by_default)
    if arguments or path:
        arguments = (*options, *(f"--extra-vars={text}" for text in extra_vars))
    creating = inputs.up_options(given, up_words.split(), nodes, releases)
    is_kept_rehearsal = bool(on) and is_rehearsal(replace(given, named=on))
    is_rehearsing = rehearsed is not None or is_kept_rehearsal
    scenario = None
    if path:
        scratch = Path(ctx.with_resource(tempfile.TemporaryDirectory(prefix="provision-test-")))
        codenames = [release(name) for name in releases or filter(None, [creating["release"]])]
        for_ansible = runner == runners.ANSIBLE
        images = scenario_options.own_images(given, creating, on, for_ansible=for_ansible)
        scenario = Scenario(path, scratch, codenames, groups, images)
        scenario.variables[AS_ANSIBLE] = "1"
        playing = scenario_options.for_play(given, scenario, arguments)
        scenario_options.select_tests(scenario, tests, no_tests=no_tests)
        kept = replace(given, named=on) if on else None
        creating |= scenario_options.for_up(scenario, creating, kept)
    else:
        playing = inputs.play_options(given, arguments, is_rehearsing=is_rehearsing)
    creating["no_install"] |= plain
    creating["extra_vars"] = (*creating["extra_vars"], *extra_vars)
    playbooks = [path] if path else playing.get("playbooks", ())
    subject = playbooks[0] if playbooks else None
    inventory = None
    if is_rehearsing:
        inventory = rehearsal_inputs.inventory(given, rehearsed or (), on)
        vault = rehearsal_vault.use_for_rehearsal(given, inventory)
        rehearsal_vault.refuse_ansible(vault, uses_ansible=runner == runners.ANSIBLE)
        default_limit = None if rehearsed is None else rehearsal_inputs.whole_limit(given, on)
        creating |= rehearsal_inputs.up_options(creating, playing, default_limit)
    notes = [] if playbooks else ["no playbook or role is named, so none runs"]
    if scenario:
        notes += dict.fromkeys(scenario.notes)
    else:
        notes += scenario_options.unused_scenarios(subject or Path())
    has_tests = not scenario and (tests or not no_tests)
    left_out: list[Path] = []
    test_paths = _find_tests(subject, tests, notes, left_out) if has_tests else []
    if creating["no_install"] and not (playbooks or test_paths):
        raise UsageError(
            "there is nothing to test on plain nodes",
            hint="name a playbook or a role, as in `provision test site.yml --plain`",
        )

    selection: AbstractContextManager[Settings]
    inputs.refuse_other_machines(given, playing, creating)
    if inventory is None:
        project = _declaration(given, on, creating, notes, has_scenario=bool(scenario))
    else:
        project = inputs.rehearsals_declaration(given, inventory, on, creating)
    has_machines = bool(creating["create"] or (project and project.machines))
    if on is not None:
        has_machines |= bool(given.file.machines) and on == given.default
        has_machines |= has_inventory_machines(replace(given, named=on))
    # The machines of an inventory have the guard in every command.
    real_servers = None if has_machines else project_servers.find(given, scenario)
    project = project and replace(project, real_servers=real_servers)
    if on is None:
        assert project is not None
        selection = _throwaway_cluster(given, project, notes, keep_on_failure=keep_on_failure)
    else:
        selection = _kept_cluster(replace(given, named=on), project)
    if has_machines:
        inputs.refuse_unconfined(
            uses_ansible=runner == runners.ANSIBLE and not is_rehearsing,
            has_scenario=bool(scenario),
        )

    configured = read_settings(os.environ | (scenario.variables if scenario else {}), warn=False)
    differences: list[str] = []
    with (
        _last_lines(differences, given.passwords.vault),
        selection as common,
        kept_by(common.keep),
        stages.own_folder(reports, common.cluster) as folder,
    ):
        given.named = common.named  # The commands in hints must not lead to another cluster.
        directory = cluster_folder(common.workspace, common.cluster)
        if not playing.get("sources"):
            common.pending_handlers = directory / PENDING_HANDLERS_FILE
        # The plugin `constructed` would lose its groups once the test has its own fact cache.
        common.passwords.keeps_inventories = has_machines and configured.caches_facts
        shares_names = has_machines or scenario is not None
        redirections = None
        if shares_names or on is None:
            common.isolation = Isolation(directory, shares_names)
            sockets = ctx.with_resource(tempfile.TemporaryDirectory(dir=folder_for_sockets()))
            redirections = partial(common.isolation.for_ansible, Path(sockets))
        commands = ClusterCommands(common)
        trial = stages.Trial(
            commands=commands,
            observer=observing(commands.store) if observing else None,
            uses_ansible=runner == runners.ANSIBLE,
            vault=common.passwords.vault,
            runner=runners.named(
                runner, common, folder / stages.CODE_QUALITY, is_rehearsal=is_rehearsing
            ),
            command="test" if rehearsed is None else "rehearse",
            title=" ".join(map(str, playbooks)),
            arguments=arguments,
            has_inventory=bool(playing.get("sources")),
            up_options=creating,
            groups=groups,
            tests=test_paths,
            runs_twice=not (no_idempotence or playing.get("check")),
            needs_nodes=on is None,
            reports=folder,
            playbooks=playbooks,
            runs_notest=run_notest,
            skipped_tags=() if playing.get("skip_tags") else configured.get("skip_tags", ()),
            redirections=redirections,
            limit=playing.get("limit") or "",
            user=playing.get("user"),
            differences=differences,
            real_servers=real_servers,
        )
        if rehearsed is not None:
            rehearsal_inputs.announce(common, trial.title, creating)
        _show_notes(notes)
        summary = sequence.run(trial, scenario) if scenario else stages.run(trial)
    _show_verdict(trial, summary, left_out)


def _declaration(
    given: Settings,
    on: str | None,
    creating: Mapping[str, Any],
    notes: list[str],
    *,
    has_scenario: bool,
) -> ProjectFile | None:
    """Return the declaration of a test's cluster, or None if the cluster keeps its own."""
    if on is not None:
        project_servers.refuse_cluster_of_servers(given, on)
        exists = ClusterStore(given.workspace, on).read() is not None
        if exists or has_scenario or on == given.default:
            return None
    if has_scenario:  # Its platforms replace the project's machines.
        given.file = replace(given.file, machines="")
    project, omissions = declare(given.file, creating)
    notes += omissions
    return project


def _show_verdict(trial: stages.Trial, summary: str, left_out: Sequence[Path]) -> None:
    if left_out:
        summary += f"; pytest's configuration leaves out {grouping.names(list(map(str, left_out)))}"
    passed = f"{trial.title or 'the test'} {summary}; the reports are in {trial.reports}"
    click.secho(clean(passed), fg="green", bold=True)


def _find_tests(
    subject: Path | None, given: Sequence[str], notes: list[str], left_out: list[Path]
) -> Sequence[Path | str]:
    paths = discovery.find_tests(subject, given, notes.append, left_out.extend)
    if not paths:
        notes.append("there are no tests for nodes; add a file such as tests/test_web.py")
    return paths


def _show_notes(notes: Sequence[str]) -> None:
    for note in notes:
        announce(clean(Notice.note(note)))


@contextmanager
def _last_lines(differences: Sequence[str], vault: Vault | None) -> Iterator[None]:
    """Print what the block has added to ``differences``, directly before the verdict."""
    try:
        yield
    finally:
        with suppress(OSError):  # The terminal is gone after SIGHUP.
            for line in (*differences, *rehearsal_vault.differences(vault)):
                click.secho(clean(f"unlike on the servers: {line}"), fg="yellow")


@contextmanager
def _kept_cluster(common: Settings, project: ProjectFile | None) -> Iterator[Settings]:
    """Select a cluster that stays, even if it was the throwaway cluster of a killed test."""
    if project:
        common.file = replace(project, name=common.named)
    end_lease(ClusterStore(common.workspace, common.cluster))
    yield common


@contextmanager
def _throwaway_cluster(
    given: Settings, project: ProjectFile, notes: list[str], *, keep_on_failure: bool
) -> Iterator[Settings]:
    """Select and declare a new cluster for the block. It may add to ``notes``."""
    if given.named:
        notes.append(f"the test does not use cluster {given.named}")
    with throwaway(workspace(), announce_removal) as cluster:
        common = replace(given, named=cluster.store.name)
        common.workspace, common.file = cluster.store.root, replace(project, name=common.named)
        try:
            yield common
        except ProvisionError:
            names = [*recorded(cluster.store)]
            if state := cluster.store.read():
                names += list(state.machines)[:1] if project.machines else ["1"]
            cluster.is_kept = keep_on_failure and bool(names)
            if cluster.is_kept:
                show_kept(common.cluster, names)
            raise


def announce_removal(name: str) -> None:
    with suppress(OSError):  # The terminal is gone after SIGHUP.
        click.echo(f"\nremoving cluster {name}")


def show_kept(name: str, machines: list[str]) -> None:
    click.echo(f"\nkept cluster {name}; add `--on {name}` to test on it again")
    shells = [(f"provision ssh {machine}", "open a shell") for machine in machines]
    steps([*shells, ("provision down", "remove the test's cluster")])
    click.echo()
