"""Drills that make nodes unavailable: power loss, reboot, partition and rolling restart."""

from provision.access import units
from provision.access.view import Node
from provision.cluster.commands.drills import choice, minimum_times
from provision.cluster.commands.drills.drill import Drill, DrillRun, Fault
from provision.cluster.commands.drills.leader_failures import ELECTION_TIMEOUT, RESCHEDULING_TIMEOUT
from provision.cluster.commands.drills.leaders import choose, new_leader, node_state, observe
from provision.cluster.commands.drills.load import RECOVERY_TIMEOUT, BackgroundLoad
from provision.cluster.survey.leaders import consul_leader, swarm_leader
from provision.errors import ProvisionError
from provision.runner.actions.reboot import BOOT_ID
from provision.verify.checks import consul, swarm

REBOOT_TIMEOUT = 600.0
"""Seconds to wait for a reboot, as in Ansible's ``reboot`` module."""


def _cut_power(run: DrillRun) -> None:
    view = run.view
    load = BackgroundLoad(run)

    node = choose(run, choice.machine)
    others = run.view_without(node)
    manager = others.managers[0]
    is_leader = swarm_leader(view, manager) == node
    minimum = (minimum_times.leader_node_down if is_leader else minimum_times.node_down)(
        view, manager
    )
    powered_off_at = run.elapsed  # measured before the command, as in Fault
    outage = _PowerOutage(run, node)
    run.note(f"{node.name}: powered off")
    down_at = run.wait_and_note(
        f"the swarm reports {node.name} as down",
        ELECTION_TIMEOUT + RESCHEDULING_TIMEOUT,
        lambda: node_state(others, manager, node) == "down",
    )
    moved_at = load.service.wait_until_moved(node, others, RESCHEDULING_TIMEOUT)
    load.writers.wait_for_writes(others.nodes, ELECTION_TIMEOUT)

    powered_on_at = run.note(f"{node.name}: powered on")
    outage.end()
    run.note(f"{node.name}: booted")
    ready_at, alive_at = _wait_until_back(run, node)

    run.measure("reported as down by the swarm", down_at - powered_off_at, *minimum)
    run.measure(
        "all replicas run on other nodes",
        moved_at - powered_off_at,
        minimum=minimum.seconds,
        reason="the same",
    )
    run.measure("ready in the swarm after power-on", ready_at - powered_on_at)
    run.measure_consul("alive in Consul after power-on", alive_at - powered_on_at)
    run.measure_consul("longest pause between writes", load.check(unaffected=others.nodes))


class _PowerOutage:
    """A machine that is switched off until ``end``, or at the latest until the drill ends."""

    def __init__(self, run: DrillRun, node: Node) -> None:
        self._run, self._node = run, node
        self._is_off = True
        run.cleanup.callback(self._clean_up)
        run.cluster.driver.stop(run.cluster.spec, node.name, kill=True)
        run.disconnect(node)

    def end(self) -> None:
        """Switch the machine on. Raises MachineError if it does not start."""
        cluster = self._run.cluster
        cluster.start_machine(self._node.name)
        cluster.save()
        self._run.disconnect(self._node)
        self._is_off = False

    def _clean_up(self) -> None:
        if not self._is_off:
            return
        try:
            self.end()
            self._run.note(f"{self._node.name}: powered on")
        except ProvisionError as error:
            self._run.note(f"{error}; run `provision up` to start {self._node.name}")


def _wait_until_back(run: DrillRun, node: Node) -> tuple[float, float]:
    """Wait until a node works again.

    Returns:
        When the swarm and Consul each reported it as healthy, in seconds since the drill began.
    """
    run.wait_for([swarm.nodes], RECOVERY_TIMEOUT)
    ready_at = run.note(f"all managers report {node.name} as ready")
    if not run.view.has_consul:
        return ready_at, ready_at
    run.wait_for([consul.autopilot, consul.members], RECOVERY_TIMEOUT)
    return ready_at, run.note("Consul reports all members as alive")


def _reboot(run: DrillRun) -> None:
    view = run.view
    load = BackgroundLoad(run)

    node = choose(run, choice.follower)
    others = run.view_without(node)
    previous_boot = _boot_id(run, node)
    # Reboot in the background, so that the command can still return.
    run.execute(node, "sh", "-c", "(sleep 0.5; systemctl reboot) >/dev/null 2>&1 </dev/null &")
    began = run.note(f"{node.name}: reboot requested")
    run.disconnect(node)
    booted_at = run.wait(
        f"{node.name} has rebooted",
        REBOOT_TIMEOUT,
        lambda: _boot_id(run, node) not in ("", previous_boot),
    )
    run.note(f"{node.name}: rebooted, SSH works")
    run.wait_for([swarm.active], RECOVERY_TIMEOUT)
    ready_at, alive_at = _wait_until_back(run, node)
    running_at = run.wait_and_note(
        "all replicas run",
        RECOVERY_TIMEOUT,
        lambda: load.service.runs_without(None, view, others.managers[0]),
    )
    load.writers.wait_for_writes(others.nodes, RECOVERY_TIMEOUT)

    run.measure("SSH works", booted_at - began)
    run.measure("ready in the swarm", ready_at - began)
    run.measure_consul("alive in Consul", alive_at - began)
    run.measure("all replicas run", running_at - began)
    run.measure_consul("longest pause between writes", load.check(unaffected=others.nodes))


def _boot_id(run: DrillRun, node: Node) -> str:
    """Return the ID of the node's current boot, or "" if the node does not answer."""
    result = run.view.run(node, "sh", "-c", BOOT_ID)
    return result.stdout.strip() if result.rc == 0 else ""


_CHAIN = "PROVISION-DRILL"

# The node drops only packets to and from other nodes, so that SSH from this machine still works.
# -w waits until Docker has finished changing its own rules.
_ISOLATE = f"""
iptables -w -N {_CHAIN}
for peer in {{peers}}; do
  iptables -w -A {_CHAIN} -s $peer -j DROP
  iptables -w -A {_CHAIN} -d $peer -j DROP
done
for hook in INPUT OUTPUT FORWARD; do iptables -w -I $hook -j {_CHAIN}; done
"""

_RECONNECT = f"""
for hook in INPUT OUTPUT FORWARD; do
  while iptables -w -D $hook -j {_CHAIN} 2>/dev/null; do :; done
done
iptables -w -F {_CHAIN} 2>/dev/null && iptables -w -X {_CHAIN}
! iptables -w -n -L {_CHAIN} >/dev/null 2>&1
"""


def _partition(run: DrillRun) -> None:
    view = run.view
    load = BackgroundLoad(run)

    isolated = choose(run, choice.isolated)
    others = run.view_without(isolated)
    led_consul = view.has_consul and consul_leader(view, others.servers[0]) == isolated
    led_swarm = swarm_leader(view, others.managers[0]) == isolated
    election = minimum_times.consul_election(view, others.servers[0]) if led_consul else None
    node_down = (minimum_times.leader_node_down if led_swarm else minimum_times.node_down)(
        view, others.managers[0]
    )

    isolate = _ISOLATE.format(peers=" ".join(node.address for node in others.nodes))
    fault = Fault(run, isolated, isolate, _RECONNECT)
    led_systems = [
        name for name, leads in (("Consul", led_consul), ("the swarm", led_swarm)) if leads
    ]
    role = f", the leader of {' and '.join(led_systems)}," if led_systems else ""
    run.note(f"{isolated.name}{role} is isolated from the other nodes")
    if led_consul:
        elected_at = run.wait_and_note(
            "the majority follows a new leader of Consul",
            ELECTION_TIMEOUT,
            lambda: new_leader(consul_leader, view, others.servers, isolated) is not None,
        )
        run.measure("new leader of Consul", elected_at - fault.began, *(election or (None, "")))
    resumed_at = load.writers.wait_for_writes(others.nodes, ELECTION_TIMEOUT)
    run.measure_consul("the majority accepts writes", resumed_at - fault.began)
    moved_at = _check_isolated(run, load, isolated, fault.began)
    run.measure("all replicas run on other nodes", moved_at - fault.began, *node_down)

    fault.repair()
    reconnected_at = run.note(f"{isolated.name} is connected to the other nodes again")
    ready_at, alive_at = _wait_until_back(run, isolated)
    run.measure("ready in the swarm after reconnection", ready_at - reconnected_at)
    run.measure_consul("alive in Consul after reconnection", alive_at - reconnected_at)
    run.measure_consul("longest pause between writes", load.check(unaffected=others.nodes))


def _check_isolated(run: DrillRun, load: BackgroundLoad, isolated: Node, began: float) -> float:
    """Check that the isolated node accepts no changes.

    Parameters:
        began: the time when the node was isolated.

    Returns:
        The time when all its tasks ran on other nodes. Times are in seconds since the drill began.
    """
    view, others = run.view, run.view_without(isolated)
    if view.has_consul:
        noticed_at = run.wait(
            f"{isolated.name} notices the loss of the quorum",
            ELECTION_TIMEOUT,
            lambda: consul_leader(view, isolated) is None,
        )
        run.note(f"{isolated.name} has no Consul leader")
        run.measure(f"{isolated.name} notices the loss of the quorum", noticed_at - began)
    writer = load.writers.by_node.get(isolated)
    writes_before = writer.acknowledged if writer else 0
    moved_at = load.service.wait_until_moved(
        isolated, others, ELECTION_TIMEOUT + RESCHEDULING_TIMEOUT
    )
    accepted_writes = writer.acknowledged - writes_before if writer else 0
    if view.has_consul:
        run.record_check(
            f"{isolated.name} accepts no write while it is isolated",
            [f"{isolated.name}: {accepted_writes} writes acknowledged"] if accepted_writes else [],
        )
    if isolated in view.managers:
        created_config = not swarm.write.findings(run.view_without(*others.nodes))
        run.record_check(
            f"{isolated.name} changes nothing in the swarm while it is isolated",
            [f"{isolated.name} created a config"] if created_config else [],
        )
    return moved_at


def _restart_all(run: DrillRun) -> None:
    """Drain each node and restart its services, like an upgrade. Leaders come last."""
    view = run.view
    load = BackgroundLoad(run)
    began = run.elapsed
    slowest = 0.0
    nodes = {node.name: node for node in view.nodes}
    for name in choice.restart_order(observe(run)):
        node_began = run.elapsed
        _restart(run, load, nodes[name])
        slowest = max(slowest, run.elapsed - node_began)
    run.measure("all nodes", run.elapsed - began)
    run.measure("the slowest node", slowest)
    run.measure_consul("longest pause between writes", load.check(unaffected=view.nodes))


def _restart(run: DrillRun, load: BackgroundLoad, node: Node) -> None:
    view = run.view
    manager = next((manager for manager in view.managers if manager != node), node)
    node_id = load.service.node_ids[node.name]
    update = f"docker node update --availability {{}} {node_id} >/dev/null"
    drain = Fault(run, manager, update.format("drain"), update.format(node.availability))
    load.service.wait_until_moved(node, view, RECOVERY_TIMEOUT)
    if node.consul:
        units.restart(view, node, "consul")
        run.wait_for([consul.autopilot], RECOVERY_TIMEOUT)
    units.restart(view, node, "docker")
    run.wait(
        f"all managers have a leader and report {node.name} as ready",
        RECOVERY_TIMEOUT,
        lambda: all(
            swarm_leader(view, manager) is not None and node_state(view, manager, node) == "ready"
            for manager in view.managers
        ),
    )
    drain.repair()
    run.wait_for([swarm.active, swarm.nodes], RECOVERY_TIMEOUT)
    services = "Consul and Docker Engine" if node.consul else "Docker Engine"
    run.note(f"{node.name}: {services} restarted, {node.availability} again")


DRILLS = (
    Drill(
        "node-loss",
        "Cut the power of a node. Its tasks move to other nodes, and it recovers after power-on.",
        _cut_power,
        choose=choice.machine,
        stops=["machine", "consul", "docker"],
        has_target=True,
    ),
    Drill(
        "node-reboot",
        "Reboot a node. It joins Consul and the swarm again and runs tasks.",
        _reboot,
        choose=choice.follower,
        stops=["machine", "consul", "docker"],
        has_target=True,
    ),
    Drill(
        "partition",
        "Isolate a node from all others. The majority continues, and the node accepts no writes.",
        _partition,
        choose=choice.isolated,
        stops=["network"],
        has_target=True,
    ),
    Drill(
        "rolling-restart",
        "Restart Consul and the Docker Engine node by node. Services and writes continue.",
        _restart_all,
        choose=choice.restart_order,
        stops=["consul", "docker"],
    ),
)
