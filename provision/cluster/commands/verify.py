"""`provision verify`: check that a cluster works."""

import os
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from provision import workflow_commands
from provision.access.agent_nodes import UnreachableNodes
from provision.access.view import ClusterView, Finding
from provision.cluster.cluster import Cluster
from provision.cluster.connections.more_agents import MoreAgents
from provision.cluster.connections.platforms import view_with_platforms
from provision.cluster.images.probe import build_probe_image
from provision.cluster.rehearsal import network_host_names, tested_hosts
from provision.cluster.survey.declared_view import with_settings
from provision.cluster.survey.node_faults import Explanations, Fault, NodeStatus
from provision.cluster.survey.node_status import ask_nodes, machine_rows, note_stopped
from provision.errors import ProvisionError, UsageError
from provision.machines.docker import guests
from provision.machines.places import PLATFORMS_FILE
from provision.machines.store import ClusterStore
from provision.transport.pool import SessionPool
lazy from provision.cluster.rehearsal.controller import guarded
lazy from provision.inventory import Inventory, load_inventory
lazy from provision.report.ci_reports import Problems
lazy from provision.verify import run
lazy from provision.verify.results import CheckResult, OwnFailure
lazy from provision.verify.run import AREAS, Verdict


def verify(
    workspace: Path,
    name: str,
    *,
    keyword: str | None = None,
    junit: Path | None = None,
    json_report: Path | None = None,
    paths: Sequence[Path | str] = (),
    started: Callable[[Mapping[str, int], Sequence[NodeStatus]], None] = lambda sizes, nodes: None,
    report: Callable[[CheckResult], None] = lambda result: None,
    tracebacks: bool = False,
    all_pairs: bool = False,
    builtin: bool = True,
    groups: Sequence[str] = (),
) -> Verdict:
    """Check a cluster. ``provision.verify.run.verify`` describes the other parameters.

    On GitHub Actions, failures of the tests in ``paths`` are also printed as annotations.

    Parameters:
        started: called before the checks, with the number of checks per area and the nodes' status.
        all_pairs: test every pair of nodes, instead of a few peers per node.
        builtin: run provision's own checks, too. Without them, nodes need no Docker or Consul,
            and the kept containers of a scenario count as nodes.
        groups: more groups that contain all nodes, for the tests in ``paths``. They are not stored.

    Raises:
        UsageError: the cluster or some of its machines do not exist, or no check was selected.
    """
    if not builtin and not paths:
        raise UsageError(
            "there is nothing to run without the built-in checks",
            hint="name your own tests, as in `provision verify --no-builtin tests/`",
        )
    store = ClusterStore(workspace, name)
    platforms = [] if builtin else list(guests.recorded(store))

    def run_suite(view: ClusterView | None, **options: Any) -> Verdict:
        if view is None or platforms:
            view = view_with_platforms(store, view)
        verdict = run.verify(
            name,
            view,
            report=report,
            keyword=keyword,
            junit=junit,
            json_report=json_report,
            paths=paths,
            tracebacks=tracebacks,
            ssh_config=store.ssh_config,
            **options,
        )
        if os.environ.get("GITHUB_ACTIONS"):
            _annotate(verdict.results)
        return verdict

    has_only_platforms = bool(platforms) and not store.state_file.exists()
    if has_only_platforms:
        return run_suite(
            None,
            areas=(),
            started=lambda sizes: started(sizes, ()),
            inventory=partial(_inventory_of_platforms, store, groups),
        )
    cluster = Cluster.open(workspace, name)
    has_nodes = bool(cluster.declaration.nodes)
    if not has_nodes and not paths:
        raise UsageError(
            f"cluster '{name}' has no nodes, so there are no built-in checks",
            hint="name your own tests, as in `provision verify tests/`",
        )
    runs_builtin = builtin and has_nodes
    machines = cluster.as_machines() if paths else cluster
    machines.require_machines()
    rows, plain_rows = machine_rows(cluster)
    if not paths:  # Only the user's tests run on machines without Docker and Consul.
        plain_rows = []
    with ExitStack() as stack:
        if paths and cluster.declaration.inventory_machines:
            stack.enter_context(guarded(cluster))
        sessions = stack.enter_context(SessionPool())
        view = machines.view(
            sessions,
            unreachable=note_stopped([*rows, *plain_rows], UnreachableNodes()),
            more_sessions=lambda: stack.enter_context(MoreAgents(sessions)),
        )
        hosts = tested_hosts.view(cluster, view) if paths else None
        view = replace(view, nodes=cluster.nodes)
        if cluster.declaration.is_rehearsal:
            view = network_host_names.followed(cluster, view)
        executor = ThreadPoolExecutor(1, thread_name_prefix="image")
        answers = executor.submit(ask_nodes, view, rows)

        def build_image() -> list[Finding]:
            if not runs_builtin:
                return []
            is_swarm_formed = "swarm" not in answers.result()[0].unformed
            return build_probe_image(cluster, view, sessions) if is_swarm_formed else []

        image_build = executor.submit(build_image)
        # This imports pytest while the thread above connects to the nodes.
        areas = _builtin_areas(has_consul=view.has_consul)

        nodes = answers.result()
        explanations = Explanations(nodes)
        swarm_faults = _swarm_faults(explanations, nodes)
        checked_view = replace(
            with_settings(view, cluster),
            is_lasting=lambda check, subject: bool(_lasting_faults(explanations, check, subject)),
            unformed=nodes[0].unformed if nodes else (),
            all_pairs=all_pairs,
        )
        verdict = run_suite(
            checked_view,
            areas=areas if runs_builtin else [],
            prepare=lambda: swarm_faults or image_build.result(),
            started=lambda sizes: started(sizes, [*nodes, *plain_rows]),
            inventory=partial(_inventory, cluster, hosts or view, platforms, groups),
            hosts=hosts,
        )
        image_build.result()
        return verdict


def _lasting_faults(explanations: Explanations, check: str, subject: str) -> list[Fault]:
    """Return the faults that explain the failure of a check, and that waiting cannot end."""
    area = check.partition(".")[0]
    return [fault for fault in explanations.faults(area, subject) if fault.is_lasting]


def _swarm_faults(explanations: Explanations, nodes: Sequence[NodeStatus]) -> list[Finding]:
    return [
        Finding(fault.node, fault.problem, hint="run `provision status` for the repair")
        for node in nodes
        for fault in _lasting_faults(explanations, "swarm", node.name)
    ]


def _builtin_areas(*, has_consul: bool) -> list[str]:
    return [area for area in AREAS if has_consul or area != "consul"]


def _inventory(
    cluster: Cluster, hosts: ClusterView, platforms: Sequence[str], groups: Sequence[str]
) -> Inventory:
    inventory = tested_hosts.inventory(cluster)
    if platforms:
        inventory.add_group("all", platforms)
    for group in groups:
        inventory.add_group(group, [*(node.name for node in hosts.nodes), *platforms])
    return inventory


def _inventory_of_platforms(store: ClusterStore, groups: Sequence[str]) -> Inventory:
    inventory = load_inventory([str(store.directory / PLATFORMS_FILE)])
    for group in groups:
        inventory.add_group(group, guests.recorded(store))
    return inventory


def _annotate(results: Sequence[CheckResult]) -> None:
    """Print GitHub's annotations for the lines of users' tests that failed."""
    problems = Problems(root=os.environ.get("GITHUB_WORKSPACE") or ".")
    for result in results:
        if isinstance(result, OwnFailure):
            problems.add_error(ProvisionError(f"{result.title}\n{result.message}", at=result.at))
    workflow_commands.send(problems.github_commands())
