"""Drills that kill the leader of Consul or of the swarm."""

from provision.access.view import Node
from provision.cluster.commands.drills import choice, minimum_times
from provision.cluster.commands.drills.drill import Drill, DrillRun, Fault
from provision.cluster.commands.drills.leaders import FindLeader, choose, new_leader
from provision.cluster.commands.drills.load import RECOVERY_TIMEOUT, BackgroundLoad, require_healthy
from provision.cluster.commands.drills.writers import Writers
from provision.cluster.survey.leaders import consul_leader, swarm_leader
from provision.verify.checks import consul, registered, swarm

ELECTION_TIMEOUT = 120.0
"""Seconds to wait for a new leader. The swarm needs 10 to 21 s in practice."""

RESCHEDULING_TIMEOUT = 180.0
"""Seconds to wait until lost tasks run on other nodes. The swarm needs about 30 s in practice."""


def _wait_for_successor(run: DrillRun, find: FindLeader, others: list[Node], lost: Node) -> float:
    elected_at = run.wait(
        f"{' and '.join(node.name for node in others)} follow the same new leader",
        ELECTION_TIMEOUT,
        lambda: new_leader(find, run.view, others, lost) is not None,
    )
    successor = find(run.view, others[0])
    run.note(f"{successor.name if successor else 'another node'} is the new leader")
    return elected_at


def _kill_consul_leader(run: DrillRun) -> None:
    view = run.view
    require_healthy(run, registered.for_consul(view.consul))
    writers = Writers(run)

    leader = choose(run, choice.consul_leader)
    others = [server for server in view.servers if server != leader]
    minimum = minimum_times.consul_election(view, others[0])
    # SIGKILL prevents a handover. Stopping the unit keeps systemd from restarting the agent.
    kill = "systemctl kill -s SIGKILL consul; systemctl stop consul"
    fault = Fault(run, leader, kill, "systemctl start consul")
    run.note(f"{leader.name}, the leader of Consul: agent killed")
    elected_at = _wait_for_successor(run, consul_leader, others, leader)
    writers.wait_for_writes(others, ELECTION_TIMEOUT)

    started_at = run.note(f"{leader.name}: Consul started again")
    fault.repair()
    run.wait_for([consul.autopilot], RECOVERY_TIMEOUT)
    healthy_at = run.note("autopilot reports all servers as healthy voters")

    seconds, reason = minimum or (None, "")
    run.measure("new leader", elected_at - fault.began, minimum=seconds, reason=reason)
    run.settle(registered.for_consul(view.consul), RECOVERY_TIMEOUT)
    pause = writers.check(unaffected=others)
    run.measure("longest pause between writes", pause, minimum=seconds, reason="the election")
    run.measure("redundant again after the start", healthy_at - started_at)


def _kill_swarm_leader(run: DrillRun) -> None:
    view = run.view
    load = BackgroundLoad(run)

    leader = choose(run, choice.swarm_leader)
    others = run.view_without(leader)
    election = minimum_times.swarm_election(view, leader)
    node_down = minimum_times.leader_node_down(view, leader)
    kill = "systemctl kill -s SIGKILL docker; systemctl stop docker.socket docker"
    fault = Fault(run, leader, kill, "systemctl start docker.socket docker")
    run.note(f"{leader.name}, the leader of the swarm: Docker Engine killed")
    elected_at = _wait_for_successor(run, swarm_leader, others.managers, leader)
    writable_at = run.wait_and_note(
        "the swarm accepts changes", ELECTION_TIMEOUT, lambda: not swarm.write.findings(others)
    )
    moved_at = load.service.wait_until_moved(leader, others, RESCHEDULING_TIMEOUT)

    started_at = run.note(f"{leader.name}: Docker Engine started again")
    fault.repair()
    run.wait_for([swarm.nodes], RECOVERY_TIMEOUT)
    ready_at = run.note(f"all managers report {leader.name} as ready and reachable")

    run.measure("new leader", elected_at - fault.began, *election)
    run.measure(
        "the swarm accepts changes",
        writable_at - fault.began,
        minimum=election.seconds,
        reason="the election",
    )
    run.measure("all replicas run on other nodes", moved_at - fault.began, *node_down)
    run.measure("redundant again after the start", ready_at - started_at)
    run.measure_consul("longest pause between writes to Consul", load.check(unaffected=view.nodes))


DRILLS = (
    Drill(
        "consul-leader",
        "Kill the leader of Consul. Another server takes over, and no acknowledged write is lost.",
        _kill_consul_leader,
        needs_consul=True,
        choose=choice.consul_leader,
        stops=["consul"],
        among=lambda now: now.servers,
    ),
    Drill(
        "swarm-leader",
        "Kill the Docker Engine of the swarm's leader. Its tasks move to other nodes.",
        _kill_swarm_leader,
        choose=choice.swarm_leader,
        stops=["docker"],
        among=lambda now: now.managers,
    ),
)
