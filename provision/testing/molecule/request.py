"""Build the trial of a Molecule scenario."""

import shlex
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from provision import grouping
from provision.cluster.cluster import Cluster
from provision.commands.play_request import PlayRequest
from provision.commands.up_options import UpOptions
from provision.errors import UsageError
from provision.galaxy.checkout import Checkout
from provision.invocation.ansible_cfg import AS_ANSIBLE
from provision.invocation.environment import Environment
from provision.invocation.invocation import Invocation
from provision.machines.docker import guests
from provision.machines.registry import is_implied
from provision.machines.releases import release, system_name
from provision.machines.store import ClusterStore
from provision.terminal import quantity
from provision.testing import project_servers
from provision.testing.discovery import find_tests, scenario_at, scenarios_in
from provision.testing.molecule.images import Images
from provision.testing.molecule.scenario import Scenario, Step
from provision.testing.request import (
    TrialOptions,
    TrialRequest,
    read_vault,
    refuse_other_machines,
    runner_of,
    unconfined_ansible,
    with_declaration,
    with_real_servers,
)


def find_scenario(options: TrialOptions, invocation: Invocation) -> Path | None:
    """Return the scenario that a test names, or else the default one of a role's checkout.

    Raises:
        UsageError: there are several scenarios, and none is the default.
    """
    if options.play.playbooks:
        return scenario_at(options.play.playbooks[0])
    if options.tests or invocation.file.exists or not _is_checkout():
        return None
    scenarios = scenarios_in(Path())
    scenarios = [path for path in scenarios if path.name == "default"][:1] or scenarios
    if len(scenarios) > 1:
        raise UsageError(
            f"none of these scenarios is the default: {grouping.names(map(str, scenarios))}",
            hint=f"name one, as in `provision test {shlex.quote(str(scenarios[0]))}`",
        )
    return next(iter(scenarios), None)


def _is_checkout() -> bool:
    # A role that has lost its tasks/main.yml must not pass with the checks of an empty cluster.
    has_parts = any(Path(part).is_dir() for part in ("defaults", "handlers", "tasks", "templates"))
    is_damaged_role = has_parts and not any(Path().glob("tests/**/*.py"))
    return is_damaged_role or bool(Checkout.around(Path()).folders)


def read_scenario(
    path: Path,
    scratch: Path,
    releases: Sequence[str],
    options: TrialOptions,
    invocation: Invocation,
) -> Scenario:
    """Read a scenario, whose files go to a temporary folder. Raises DataError."""
    codenames = [release(name) for name in releases or filter(None, [options.up.release])]
    scenario = Scenario(path, scratch, codenames, options.groups, _images(options, invocation))
    scenario.variables[AS_ANSIBLE] = "1"
    return scenario


def for_scenario(
    scenario: Scenario, path: Path, own: PlayRequest, options: TrialOptions, invocation: Invocation
) -> TrialRequest:
    """Return the trial of a scenario. Raises UsageError if it cannot run.

    Parameters:
        path: the scenario's folder, as the user has named it.
        own: the scenario's options for converge.
    """
    if others := options.play.playbooks[1:]:
        raise UsageError(
            f"{others[0]} cannot be tested together with a scenario",
            hint="run `provision test` once for each",
        )
    limit = _limit_of_platforms(scenario, options)
    read_vault(options.play, invocation)
    _use_own_options(scenario, own, invocation)
    _select_tests(scenario, options.tests, no_tests=options.no_tests)
    kept = replace(invocation, named=options.on).store if options.on else None
    play = replace(options.play, playbooks=(path,), limit=limit)
    up = _stand_ins(scenario, options.up, kept)
    refuse_other_machines(play, up, invocation)
    request = TrialRequest(
        options=replace(options, play=play, up=up),
        project=None,
        runner=runner_of(options),
        notes=list(dict.fromkeys(scenario.notes)),
        environment=Environment(variables=scenario.variables),
    )
    if options.on is None:  # The platforms replace the project's machines.
        invocation.file = replace(invocation.file, machines="")
    declared = with_declaration(request, invocation, keeps_settings=options.on is not None)
    if declared.has_machines and options.uses_ansible:
        raise unconfined_ansible()
    if declared.has_machines:
        raise UsageError(
            "a scenario has its own platforms, so it cannot run on the machines of an inventory",
            hint="name a playbook or a role, or omit --on",
        )
    request = replace(declared, shares_names=True)
    if any(platform.own_image for platform in scenario.platforms):
        return request  # These containers are on a private network, which the guard would close.
    return with_real_servers(
        request, project_servers.find(invocation, scenario.inventory.host_names)
    )


def _limit_of_platforms(scenario: Scenario, options: TrialOptions) -> str | None:
    """Return --limit without the platforms that cannot run, which the inventory lacks.

    Raises:
        UsageError: the user has not left such a platform out.
    """
    exclusions = {f"!{name}": name for name in scenario.untested_platforms}
    if not exclusions:
        return options.play.limit
    patterns = [*filter(None, (options.play.limit or "").split(","))]
    is_selection = patterns and {platform.name for platform in scenario.platforms} >= {*patterns}
    names = [name for pattern, name in exclusions.items() if pattern not in patterns]
    if names and not (is_selection or options.up.release):
        reasons = "".join(f"\n  {note}" for note in scenario.notes if note.startswith("cannot use"))
        raise UsageError(
            f"the scenario cannot be tested on {grouping.names(names)}, because there is no image "
            f"for it, and Debian cannot stand for its system{reasons}",
            hint="pull its image, or test the other platforms with "
            f"`--limit {shlex.quote(','.join(exclusions))}`",
        )
    return ",".join(pattern for pattern in patterns if pattern not in exclusions) or None


def _images(options: TrialOptions, invocation: Invocation) -> Images | None:
    """Return what finds the platforms' images, or None if the user has asked for certain nodes."""
    up = options.up
    driver = up.driver or invocation.file.driver
    has_choice = any((up.release, up.node_releases, up.image, up.servers, up.driver_options))
    if has_choice or not is_implied(driver):
        return None
    if options.on:
        store = replace(invocation, named=options.on).store
        if (kept := guests.recorded(store)) or store.state_file.exists():
            return Images(kept)
    return Images(for_ansible=options.uses_ansible)


def _use_own_options(scenario: Scenario, own: PlayRequest, invocation: Invocation) -> None:
    """Apply the scenario's inventories and vault. Raises UsageError if they lead to other hosts."""
    with invocation.within(Environment(scenario.folder, scenario.variables)) as inside:
        read_vault(own, inside)  # The scenario's ansible.cfg may name the password.
        scenario.use_inventories(own.sources, invocation.passwords.vault)
        is_local = not scenario.platforms and own.connection == "local"
        own = replace(own, sources=(), connection=None if is_local else own.connection)
        try:
            refuse_other_machines(own, UpOptions(), inside)
        except UsageError as error:
            error.message = f"the scenario's option {error.message}"
            raise


def _select_tests(scenario: Scenario, tests: Sequence[str], *, no_tests: bool) -> None:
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


def _stand_ins(scenario: Scenario, given: UpOptions, kept: ClusterStore | None) -> UpOptions:
    """Return the options of `up` that create the stand-ins, and note what each platform runs on.

    Parameters:
        kept: the cluster of --on. If it exists, it keeps its size and its releases.

    Raises:
        UsageError: the number of nodes does not fit.
    """
    platforms = scenario.platforms
    needed = f"the scenario needs {quantity(len(platforms), 'node')}"
    options = replace(given, no_install=True, nodes=None)
    if given.nodes not in (None, len(platforms)):
        raise UsageError(
            f"{needed}, one per platform, and not {given.nodes}",
            hint="omit --nodes, and run the test once for each --release",
        )
    if own := [platform for platform in platforms if platform.own_image]:
        scenario.notes[:0] = [f"platform {p.name} runs on its image {p.image}" for p in own]
        platforms = [platform for platform in platforms if not platform.own_image]
        options = replace(options, driver="docker")  # They share a network with the containers.
    if not platforms:
        return options
    if kept and kept.state_file.exists():
        systems = list(Cluster.open(kept.root, kept.name).declaration.names)
        if len(systems) < len(platforms):
            raise UsageError(
                f"{needed}, but cluster '{kept.name}' has {len(systems)}",
                hint="omit --on, or name a new cluster",
            )
    elif given.image:
        options, systems = replace(options, nodes=len(platforms)), [given.image] * len(platforms)
    else:
        releases = [platform.release for platform in platforms]
        by_node = tuple(f"{number}={name}" for number, name in enumerate(releases, 1))
        options = replace(options, nodes=len(platforms), release=releases[0], node_releases=by_node)
        systems = [f"{system_name(name)} ({name})" for name in releases]
    scenario.stand_ins = dict(zip((p.name for p in platforms), systems, strict=False))
    scenario.notes[:0] = [
        f"{system} stands for platform {p.name}" + (f" ({p.image})" if p.image else "")
        for p, system in zip(platforms, systems, strict=False)
    ]
    return options
