"""Combine the options of `provision test` with a scenario."""

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from provision import grouping
from provision.cli import play
from provision.cli.context import Settings
from provision.cli.testing import inputs
from provision.cluster.cluster import Cluster
from provision.errors import UsageError
from provision.machines.docker import guests
from provision.machines.releases import system_name
from provision.machines.store import ClusterStore
from provision.terminal import quantity
from provision.testing.checkout import is_role
from provision.testing.discovery import find_tests
from provision.testing.molecule import config
from provision.testing.molecule.images import Images
from provision.testing.molecule.scenario import Scenario, Step
from provision.testing.tools import environment


def find_scenario(
    arguments: Sequence[str], *, by_default: bool
) -> tuple[Path | None, Sequence[str]]:
    """Return the Molecule scenario to run or None, and the remaining arguments.

    Parameters:
        by_default: without a playbook or role, select the default scenario of the current folder.

    Raises:
        UsageError: there are several scenarios, and none is the default.
    """
    if arguments and not arguments[0].startswith("-"):
        path = Path(arguments[0])
        path = path.parent if path.name == config.FILE else path
        if (path / config.FILE).is_file() and (
            path.resolve().parent.name == "molecule" or not is_role(path)
        ):
            return path, arguments[1:]
        if not is_role(path) and (hints := unused_scenarios(path)):
            raise UsageError(f"{path} is neither a role nor a scenario", hint=hints[0])
        return None, arguments
    scenarios = config.scenarios_in(Path()) if by_default else []
    if not scenarios:
        return None, arguments
    parser = play.command.make_parser(click.Context(play.command, resilient_parsing=True))
    playbooks = parser.parse_args(list(arguments))[0].get("playbooks")
    if isinstance(playbooks, tuple) and playbooks:
        return None, arguments
    scenarios = [path for path in scenarios if path.name == "default"][:1] or scenarios
    if len(scenarios) > 1:
        raise UsageError(
            f"none of these scenarios is the default: {grouping.names(map(str, scenarios))}",
            hint=f"name one, as in `provision test {shlex.quote(str(scenarios[0]))}`",
        )
    return scenarios[0], arguments


def unused_scenarios(folder: Path) -> list[str]:
    """Return a note about the Molecule scenarios in a folder, if there are any."""
    paths = sorted(config.scenarios_in(folder), key=lambda path: path.name != "default")
    names = [shlex.quote(str(path)) for path in paths]
    return [
        f"this does not run {grouping.names(names)}; `provision test {name}` runs that scenario"
        for name in names[:1]
    ]


def own_images(
    common: Settings, up_options: Mapping[str, Any], on: str | None, *, for_ansible: bool
) -> Images | None:
    """Return what finds the platforms' images, or None if the user has asked for certain nodes."""
    driver = up_options["driver"] or common.file.driver
    keys = ("release", "node_releases", "image", "servers", "driver_options")
    if any(up_options[key] for key in keys) or driver not in (None, "auto", "docker", "static"):
        return None
    if on:
        store = ClusterStore(replace(common, named=on).workspace, on)
        if (kept := guests.recorded(store)) or store.state_file.exists():
            return Images(kept)
    return Images(for_ansible=for_ansible)


def for_play(common: Settings, scenario: Scenario, arguments: Sequence[str]) -> dict[str, Any]:
    """Return the values of the user's options of `provision play`, and apply the scenario's.

    Raises:
        UsageError: a playbook follows the scenario, or the scenario's options lead to other hosts.
    """
    first = str(scenario.folder / "molecule.yml")
    options = inputs.play_options(common, [first, *arguments])
    if others := options["playbooks"][1:]:
        raise UsageError(
            f"{others[0]} cannot be tested together with a scenario",
            hint="run `provision test` once for each",
        )
    # A context of its own reads the scenario's ansible.cfg, which may name the vault's password.
    command = click.get_current_context().command
    with environment(scenario.folder, scenario.variables), click.Context(command, obj=common):
        own = inputs.play_options(common, [first, *scenario.arguments])
        scenario.use_inventories(own.pop("sources"), common.passwords.vault)
        if not scenario.platforms and own["connection"] == "local":
            del own["connection"]
        try:
            inputs.refuse_other_machines(common, own, {"extra_vars": (), "servers": ()})
        except UsageError as error:
            error.message = f"the scenario's option {error.message}"
            raise
    return options


def select_tests(scenario: Scenario, tests: Sequence[str], *, no_tests: bool) -> None:
    """Replace the scenario's verification as --tests and --no-tests say."""
    if tests or no_tests:
        scenario.steps = [s for s in scenario.steps if s.name not in ("verify", "testinfra")]
    else:
        scenario.require_verifier()
    if tests:
        files = [Path(test).absolute() for test in find_tests(None, tests)]
        scenario.steps.insert(
            len(scenario.steps) - len(scenario.teardown), Step("testinfra", files)
        )


def for_up(scenario: Scenario, given: Mapping[str, Any], kept: Settings | None) -> dict[str, Any]:
    """Return the options of `up` that create the stand-ins, and note what each platform runs on.

    Parameters:
        kept: selects the cluster of --on. If it exists, it keeps its size and its releases.

    Raises:
        UsageError: the number of nodes does not fit.
    """
    platforms = scenario.platforms
    needed = f"the scenario needs {quantity(len(platforms), 'node')}"
    options: dict[str, Any] = {"no_install": True, "nodes": None}
    if given["nodes"] not in (None, len(platforms)):
        raise UsageError(
            f"{needed}, one per platform, and not {given['nodes']}",
            hint="omit --nodes, and run the test once for each --release",
        )
    if own := [platform for platform in platforms if platform.own_image]:
        scenario.notes[:0] = [f"platform {p.name} runs on its image {p.image}" for p in own]
        platforms = [platform for platform in platforms if not platform.own_image]
        options["driver"] = "docker"  # The stand-ins share a network with the containers.
    if not platforms:
        return options
    if kept and ClusterStore(kept.workspace, kept.cluster).state_file.exists():
        systems = list(Cluster.open(kept.workspace, kept.cluster).declaration.names)
        if len(systems) < len(platforms):
            raise UsageError(
                f"{needed}, but cluster '{kept.cluster}' has {len(systems)}",
                hint="omit --on, or name a new cluster",
            )
    elif given["image"]:
        options["nodes"], systems = len(platforms), [given["image"]] * len(platforms)
    else:
        releases = [platform.release for platform in platforms]
        options |= {"nodes": len(platforms), "release": releases[0]}
        options["node_releases"] = [f"{number}={name}" for number, name in enumerate(releases, 1)]
        systems = [f"{system_name(name)} ({name})" for name in releases]
    scenario.stand_ins = dict(zip((p.name for p in platforms), systems, strict=False))
    scenario.notes[:0] = [
        f"{system} stands for platform {p.name}" + (f" ({p.image})" if p.image else "")
        for p, system in zip(platforms, systems, strict=False)
    ]
    return options
