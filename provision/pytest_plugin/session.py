"""Give a pytest session its cluster, with the same fixtures as in `provision verify`."""

import sys
from contextlib import ExitStack
from dataclasses import replace
from functools import partial
from typing import Any

import pytest

from provision.access.agent_nodes import UnreachableNodes
from provision.api import Cluster, open_cluster, throwaway_cluster
from provision.cluster.cluster import Cluster as StoredCluster
from provision.cluster.connections.more_agents import MoreAgents
from provision.cluster.node_variables import declared_variables
from provision.cluster.rehearsal import tested_hosts
from provision.cluster.rehearsal.controller import guarded
from provision.errors import ProvisionError
from provision.transport.pool import SessionPool
from provision.verify import plugin as fixtures
from provision.verify.plugin import Plan
from provision.verify.run import SETTLE_TIMEOUT

_WORKER_KEY = "provision_cluster"
_CLUSTER = pytest.StashKey[Cluster]()


@pytest.fixture(scope="session")
def provision_cluster(pytestconfig: pytest.Config) -> Cluster:
    """Return the cluster of provision.api, which runs playbooks and connects Fabric."""
    return pytestconfig.stash[_CLUSTER]


class ClusterSession:
    """A pytest plugin that opens or creates the cluster before tests are collected."""

    _cluster: Cluster

    def pytest_sessionstart(self, session: pytest.Session) -> None:
        config, stack = session.config, ExitStack()
        config.add_cleanup(stack.close)
        try:
            self._cluster = config.stash[_CLUSTER] = _select_cluster(config, stack)
            plugin = _verify_plugin(self._cluster, stack)
        except ProvisionError as error:
            raise pytest.UsageError(error.render()) from None
        # Fixtures of later plugins have priority, so this `host` replaces testinfra's.
        config.pluginmanager.register(fixtures)
        config.pluginmanager.register(_Hosts(plugin))

    def pytest_report_header(self) -> str:
        return f"provision: cluster {self._cluster.name}"

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node: Any) -> None:
        """Let the workers of pytest-xdist share the cluster."""
        node.workerinput[_WORKER_KEY] = self._cluster.name


class _Hosts:
    """The hooks of `provision verify` that fixtures need. Its others would change reports."""

    def __init__(self, plugin: fixtures.VerifyPlugin) -> None:
        self._plugin = plugin

    def pytest_configure(self, config: pytest.Config) -> None:
        self._plugin.pytest_configure(config)

    def pytest_generate_tests(self, metafunc: pytest.Metafunc) -> None:
        self._plugin.pytest_generate_tests(metafunc)


def _select_cluster(config: pytest.Config, stack: ExitStack) -> Cluster:
    name = getattr(config, "workerinput", {}).get(_WORKER_KEY, config.option.provision_cluster)
    if name is not None:
        return open_cluster(name)
    _say(config, "creating a throwaway cluster")
    removal = ExitStack()
    stack.callback(_remove, removal)
    cluster = removal.enter_context(
        throwaway_cluster(nodes=config.option.provision_nodes, project=config.invocation_params.dir)
    )
    cluster.bootstrap()
    return cluster


def _remove(removal: ExitStack) -> None:
    try:
        removal.close()
    except ProvisionError as error:
        sys.stderr.write(f"provision: {error.render()}\n")
        raise SystemExit(pytest.ExitCode.INTERNAL_ERROR) from None


def _say(config: pytest.Config, text: str) -> None:
    terminal = config.pluginmanager.get_plugin("terminalreporter")
    if terminal is not None:
        terminal.write_line(f"provision: {text}")


def _verify_plugin(opened: Cluster, stack: ExitStack) -> fixtures.VerifyPlugin:
    """Return the plugin of `provision verify`, which runs each test with ``host`` once per node."""
    cluster = StoredCluster.open(opened.workspace, opened.name)
    machines = cluster.as_machines()
    machines.require_machines()
    stack.enter_context(guarded(cluster))
    sessions = stack.enter_context(SessionPool())
    view = machines.view(
        sessions,
        unreachable=UnreachableNodes(),
        more_sessions=lambda: stack.enter_context(MoreAgents(sessions)),
    )
    hosts = tested_hosts.view(cluster, view)
    view = replace(view, nodes=cluster.nodes, variables=partial(declared_variables, cluster))
    plan = Plan(cluster.name, view.nodes, cluster.store.ssh_config, view.consul)
    return fixtures.VerifyPlugin(
        view,
        SETTLE_TIMEOUT,
        list,
        lambda sizes: None,
        lambda result: None,
        plan=plan,
        inventory=partial(tested_hosts.inventory, cluster),
        hosts=hosts,
    )
