"""Start, stop, remove and upgrade single machines, and renew their certificates."""

from __future__ import annotations

from collections.abc import Sequence

from provision.cluster import docker_tls
from provision.cluster.cluster import Cluster
from provision.cluster.creation import on_each_machine, raise_failures
from provision.cluster.engines import get_over_tls
from provision.cluster.grants import Grants
from provision.cluster.machine_lookup import ClusterMachine, by_cluster, open_for_change
from provision.cluster.nodes.removal import forget
from provision.cluster.playbooks import run_playbooks
from provision.errors import ProvisionError, UsageError
from provision.machines.driver import MachineState, Progress
from provision.runner.events import Subscriber


def start(
    machines: Sequence[ClusterMachine],
    *,
    stop_first: bool = False,
    progress: Progress,
    subscribers: Sequence[Subscriber] = (),
) -> None:
    """Start machines. Those of the same cluster start together, because managers need a quorum.

    A machine whose address has changed gets a new certificate.

    Raises:
        MachineError: some machines did not start. The others are running.
    """
    for group in by_cluster(machines):
        if stop_first:
            stop(group, progress=progress)
        with open_for_change(group) as cluster:
            _start([machine.name for machine in group], cluster, progress, subscribers)


def _start(
    names: Sequence[str], cluster: Cluster, progress: Progress, subscribers: Sequence[Subscriber]
) -> None:
    def power_on(name: str) -> None:
        cluster.endpoints[name] = cluster.driver.start(cluster.spec, name)
        progress(name, f"running at {cluster.endpoints[name].address}")

    failures = on_each_machine(names, power_on)
    cluster.save()
    for grant in Grants(cluster.store).all():
        if grant.revoked:
            progress(
                ", ".join(names),
                f"warning: {grant.name} may still have access; run `provision cluster revoke "
                f"{grant.name}` again",
            )
    issued = docker_tls.ensure(cluster).servers
    raise_failures(failures, "could not be started")
    renewed = [name for name in names if name in issued]
    if renewed:
        progress(", ".join(renewed), "new certificate: the address or the expiry date has changed")
        run_playbooks(cluster, ["tls"], subscribers=subscribers, limit=renewed)


def stop(machines: Sequence[ClusterMachine], *, kill: bool = False, progress: Progress) -> None:
    """Stop machines. Those of the same cluster stop at the same time.

    Parameters:
        kill: switch the machines off without a shutdown.

    Raises:
        MachineError: some machines did not stop. The others are stopped.
    """
    for group in by_cluster(machines):
        with open_for_change(group) as cluster:

            def power_off(name: str, cluster: Cluster = cluster) -> None:
                cluster.driver.stop(cluster.spec, name, kill=kill)
                progress(name, "killed" if kill else "stopped")

            failures = on_each_machine([machine.name for machine in group], power_off)
        raise_failures(failures, "could not be stopped")


def remove(machine: ClusterMachine, *, force: bool = False, progress: Progress) -> None:
    """Remove a machine from the cluster, and destroy it unless it is an existing server.

    Parameters:
        force: also remove members of a swarm, and machines that cannot be destroyed.

    Raises:
        UsageError: the machine is an active member of a swarm with other nodes.
        MachineError: the driver cannot destroy the machine.
    """
    name = machine.name
    with open_for_change([machine]) as cluster:
        if not force:
            _refuse_swarm_member(ClusterMachine(cluster, name))
        try:
            cluster.driver.destroy(cluster.spec, name)
        except ProvisionError as error:
            if not force:
                raise
            progress(name, f"removed from the cluster, but not destroyed: {error}")
        del cluster.endpoints[name]
        forget(cluster, name)
        entries = {entry.name: entry for entry in cluster.shape.named}
        if cluster.shape.total == 1 and name in entries:
            cluster.driver.cleanup(cluster.spec)
            cluster.store.remove()
            progress(name, "removed")
            return
        if name in entries:
            cluster.shape = cluster.shape.without(entries[name].index)
        cluster.save()
    progress(name, "removed")
    if name not in entries:
        progress(name, "the node is still declared; run `provision up` to create it again")


def _refuse_swarm_member(machine: ClusterMachine) -> None:
    if machine.machine().state is not MachineState.RUNNING:
        return
    try:
        swarm = get_over_tls(machine.cluster, machine.name, "/info").get("Swarm") or {}
    except ProvisionError:
        return
    if swarm.get("LocalNodeState") == "active" and machine.cluster.shape.total > 1:
        raise UsageError(
            f"{machine.name} is an active member of a swarm",
            hint=f"run `provision node remove {machine.name}` to remove it from the swarm as well, "
            "or `provision machine rm -f` to remove only the machine",
        )


def regenerate(
    machines: Sequence[ClusterMachine],
    *,
    client: bool = False,
    progress: Progress,
    subscribers: Sequence[Subscriber] = (),
) -> None:
    """Issue new server certificates, and restart the affected Docker Engines one after another.

    Parameters:
        client: also create a new certificate authority and client certificate. All machines of the
            cluster then get new certificates, and the old client certificate becomes invalid.

    Raises:
        MachineError: a certificate could not be installed.
    """
    for group in by_cluster(machines):
        with open_for_change(group) as cluster:
            names = [machine.name for machine in group]
            issued = docker_tls.ensure(cluster, renew=names, renew_client=client)
            for name in issued.servers:
                progress(name, "new certificate")
            if issued.client:
                progress("", f"cluster {cluster.name}: new client certificate")
            run_playbooks(cluster, ["tls"], subscribers=subscribers, limit=issued.servers)


def upgrade(machines: Sequence[ClusterMachine], *, subscribers: Sequence[Subscriber] = ()) -> None:
    """Upgrade Docker to the newest version in its package source. Raises MachineError."""
    for group in by_cluster(machines):
        with open_for_change(group) as cluster:
            names = [machine.name for machine in group]
            run_playbooks(cluster, ["docker_upgrade"], subscribers=subscribers, limit=names)


def provision(
    machines: Sequence[ClusterMachine], *, subscribers: Sequence[Subscriber] = ()
) -> None:
    """Install and configure Docker as declared. Raises MachineError."""
    for group in by_cluster(machines):
        with open_for_change(group) as cluster:
            docker_tls.ensure(cluster)
            names = [machine.name for machine in group]
            run_playbooks(cluster, ["docker"], subscribers=subscribers, limit=names)
