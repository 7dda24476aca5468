"""`provision monitoring`: run Prometheus on one of the cluster's nodes."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from provision.access.swarm import answering_manager
from provision.access.view import NoAnswer, Node
from provision.cluster.cluster import Cluster
from provision.cluster.commands.change import change_cluster
from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.nodes.data import last_backup
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.cluster.survey import docker
from provision.cluster.survey.look import look
from provision.cluster.survey.model import Survey
from provision.cluster.swarm import expected_restarts
from provision.cluster.swarm.restart_steps import ConfigureEngines
from provision.errors import MachineError, UsageError
from provision.located import dump_data, plain_yaml
from provision.machines.store import ClusterStore
from provision.transport.pool import SessionPool
from provision.verify.checks import consul, monitoring, swarm
from provision.verify.checks.monitoring import Alert

SETTLE_TIMEOUT = 120.0
"""Seconds to wait for Prometheus to scrape all nodes, which it does every 15 s."""


SCRAPE_TIMEOUT = 20.0
"""Seconds to wait for the first scrape of a new target. Busy machines may need longer."""


@dataclass(frozen=True, slots=True)
class MonitoringStatus:
    """The state of the monitoring.

    Parameters:
        health: the error of each job by node, or "" if the job works.
    """

    prometheus: Node
    health: Mapping[str, Mapping[str, str]]
    alerts: Sequence[Alert]

    @property
    def healthy(self) -> bool:
        """Return whether all nodes provide their metrics and no alert is firing."""
        expected_jobs = monitoring.jobs_of(self.prometheus)
        errors = [jobs.get(job) for jobs in self.health.values() for job in expected_jobs]
        is_firing = any(alert.state == "firing" for alert in self.alerts)
        return all(error == "" for error in errors) and not is_firing


def install_prometheus(store: ClusterStore, node: str | None) -> Node:
    """Install exporters on all nodes and Prometheus on one of them, and return that one.

    The choice is saved, so that `up` and `bootstrap` keep it. Run the command again to add new
    nodes and to remove old ones.

    Parameters:
        node: the name or number of the node for Prometheus. The default is the current one, or the
            first manager.
    """
    host: Node = change_cluster(store, Operation, lambda operation: plan(observe(operation, node)))
    return host


@dataclass(frozen=True, slots=True)
class MonitoringSnapshot:
    """A cluster before the installation.

    Parameters:
        host: the node that gets Prometheus.
        previous: the name of the node that has it, or "".
    """

    host: Node
    previous: str
    survey: Survey


def observe(operation: Operation, node: str | None) -> MonitoringSnapshot:
    """Find the node for Prometheus, and the Engines whose settings change.

    Raises:
        UsageError: the node does not exist, or Docker's settings conflict with its metrics.
        MachineError: the cluster is not healthy.
    """
    cluster = operation.cluster
    first_manager = operation.view.managers[0]
    host = cluster.node(node) if node else _saved_prometheus_node(cluster) or first_manager
    operation.require([consul.leader if cluster.has_consul else swarm.active])
    monitored = replace(cluster, variables={**cluster.variables, "monitoring": True})
    survey = look(monitored, operation.sessions, parts=expected_restarts.PARTS)
    if any(answer.docker.get("conflicts") for answer in survey.nodes.values()):
        docker.refuse(monitored, survey)
    previous = str(_read_variables(cluster.store).get("monitoring_host") or "")
    return MonitoringSnapshot(host, previous, survey)


def plan(snapshot: MonitoringSnapshot) -> list[Step[Operation]]:
    host, previous = snapshot.host, snapshot.previous
    expected = expected_restarts.restarts(snapshot.survey, everywhere=not previous)
    if previous and previous != host.name:
        expected.append(Effect(Verb.STOP, Kind.PROGRAM, "Prometheus", previous, "its metrics stay"))
    configuration = ConfigureEngines("monitoring", expected=expected)
    steps = [Declare(host), configuration, AwaitMetrics(host)]
    return [replace(step, as_repair=False) for step in steps]


@dataclass(frozen=True, slots=True)
class Declare(Step[Operation]):
    host: Node

    def describe(self) -> str:
        return f"save {self.host.name} as the node of Prometheus"

    def run(self, operation: Operation, /) -> None:
        store, name = operation.cluster.store, self.host.name
        variables = {**_read_variables(store), "monitoring": True, "monitoring_host": name}
        store.write_file(_variables_file(store), dump_data(variables))
        last_backup.publish(operation)
        operation.progress(f"install exporters on all nodes, and Prometheus on {name}")


@dataclass(frozen=True, slots=True)
class AwaitMetrics(Step[Operation]):
    host: Node

    def describe(self) -> str:
        return "wait until Prometheus has the metrics of all nodes"

    def run(self, operation: Operation, /) -> Node:
        if findings := monitoring.targets(self.host).settle(operation.view, SETTLE_TIMEOUT):
            lines = "".join(f"\n  {finding}" for finding in findings)
            raise MachineError(
                f"Prometheus is installed, but some metrics are missing "
                f"after {SETTLE_TIMEOUT:g} s:{lines}",
                hint="run `provision monitoring status` to see the metrics of all nodes",
            )
        with suppress(NoAnswer):  # Without a working swarm, the alert is right.
            answering_manager(operation.view)
            # The leader restarts last, so Prometheus has seen only followers for a while.
            monitoring.await_end(operation.view, self.host, "SwarmQuorumLost", SETTLE_TIMEOUT)
        return self.host


def prometheus_of(cluster: Cluster) -> Node:
    """Return the node that runs Prometheus.

    Raises:
        UsageError: the cluster has no monitoring.
    """
    if (node := _saved_prometheus_node(cluster)) is None:
        raise UsageError(
            f"cluster '{cluster.name}' has no monitoring",
            hint="run `provision monitoring install`",
        )
    return node


def monitoring_status(workspace: Path, name: str) -> MonitoringStatus:
    """Ask Prometheus for the state of all nodes and for alerts.

    Raises:
        UsageError: the cluster does not exist or has no monitoring.
        MachineError: Prometheus does not answer.
    """
    cluster = Cluster.open(workspace, name)
    cluster.require_nodes()
    prometheus = prometheus_of(cluster)
    try:
        with SessionPool() as sessions:
            view = cluster.view(sessions)
            health = monitoring.collected_health(view, prometheus, SCRAPE_TIMEOUT)
            alerts = monitoring.alerts(view, prometheus)
    except NoAnswer as error:
        hint = "run `provision monitoring install` to install it again, on this or another node"
        raise MachineError(str(error), hint=hint) from error
    return MonitoringStatus(prometheus, health, alerts)


def _saved_prometheus_node(cluster: Cluster) -> Node | None:
    """Return the node that is saved as the host of Prometheus."""
    name = _read_variables(cluster.store).get("monitoring_host")
    return cluster.node(str(name)) if name else None


def _read_variables(store: ClusterStore) -> Mapping[str, object]:
    try:
        text = _variables_file(store).read_text(encoding="utf-8")
    except FileNotFoundError:
        return {}
    return plain_yaml(text, str(_variables_file(store))) or {}


def _variables_file(store: ClusterStore) -> Path:
    return store.secrets.with_name("monitoring.yml")
