#!/usr/bin/env python3
"""Measure the effect of latency: a TCP proxy adds 50 ms of round-trip time to 52 tasks on 3 nodes.

    benchmarks/latency.py [--rounds N] [--no-ansible] [--one-way MILLISECONDS]

The result is a number of round trips: (time with the proxy - time without it) / round-trip time. On
a busy machine, a higher latency gives more precise results.
"""

import argparse
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from common import peers
from common.measure import Contender, interleaved, measure_once
from common.nodes import Nodes, nodes
from common.results import save

HERE = Path(__file__).resolve().parent
PLAYBOOK = HERE / "plays" / "converged.yml"
HELLO = HERE / "plays" / "hello.yml"
NODES = 3
EXTRA_TASKS = 51
"""The number of tasks that PLAYBOOK has and HELLO does not."""


@contextmanager
def proxies(bench_nodes: Nodes, one_way: int) -> Iterator[dict[str, int]]:
    """Start a proxy per node with a one-way delay in milliseconds; yield their local ports."""
    targets = [f"{endpoint.address}:{endpoint.port}" for endpoint in bench_nodes.endpoints.values()]
    process = subprocess.Popen(
        [sys.executable, HERE / "common" / "delay.py", str(one_way), *targets],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    )
    assert process.stdin is not None
    assert process.stdout is not None
    try:
        yield {name: int(process.stdout.readline()) for name in bench_nodes.names}
    finally:
        process.stdin.close()
        process.wait(10)


def with_name(contender: Contender, name: str) -> Contender:
    return Contender(name, contender.argv, contender.env, contender.cwd)


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--no-ansible", action="store_true")
    parser.add_argument("--one-way", type=int, default=25, help="milliseconds")
    options = parser.parse_args()
    one_way = options.one_way
    with nodes(NODES) as bench_nodes:
        measure_once(peers.provision(bench_nodes.inventory(), HERE / "plays" / "prepare.yml"))
        with proxies(bench_nodes, one_way) as ports:
            far_inventory = bench_nodes.inventory("far.yml", ports)
            near_inventory = bench_nodes.inventory()
            contenders = [
                peers.provision(near_inventory, PLAYBOOK),
                with_name(peers.provision(far_inventory, PLAYBOOK), "provision, far"),
                with_name(peers.provision(near_inventory, HELLO), "provision, 1 task"),
                with_name(peers.provision(far_inventory, HELLO), "provision, 1 task, far"),
            ]
            if not options.no_ansible:
                contenders += [
                    with_name(peers.ansible(near_inventory, PLAYBOOK), "ansible"),
                    with_name(peers.ansible(far_inventory, PLAYBOOK), "ansible, far"),
                ]
            fewer_rounds = {"ansible": 1, "ansible, far": 1}
            figures = interleaved(contenders, options.rounds, rounds_of=fewer_rounds)
    round_trip = 2 * one_way / 1000

    def round_trips(name: str) -> float:
        return (figures[f"{name}, far"].wall - figures[name].wall) / round_trip

    connection_trips = round_trips("provision, 1 task")
    extra_task_trips = round_trips("provision") - connection_trips
    seconds = figures["provision"].wall - figures["provision, 1 task"].wall
    details = {
        "one more task per host, without latency": f"{1000 * seconds / EXTRA_TASKS / NODES:.1f} ms",
        "connecting, facts and one task": f"{connection_trips:.1f} round trips",
        f"{EXTRA_TASKS} more tasks": f"{extra_task_trips:.1f} round trips",
    }
    if not options.no_ansible:
        details["the whole playbook under Ansible"] = f"{round_trips('ansible'):.0f} round trips"
    title = f"52 tasks, {2 * one_way} ms of round-trip time added, 3 nodes"
    save("latency", title, figures, details)


if __name__ == "__main__":
    main()
