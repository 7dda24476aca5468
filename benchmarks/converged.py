#!/usr/bin/env python3
"""Measure 52 tasks and facts on three container nodes: first nothing changes, then everything.

    benchmarks/converged.py [--rounds N] [--nodes N] [--only-ssh]

The contenders are ansible-core with pipelining, ansible-core with Mitogen, pyinfra, and provision
with each SSH client, and with a full and an empty template cache. ``ssh host true`` on all nodes at
once shows the logins. All contenders use the same nodes and take turns in one run.
"""

import argparse
import subprocess
from dataclasses import replace
from pathlib import Path

from common import peers
from common.measure import Contender, interleaved, measure_once
from common.nodes import Nodes, nodes
from common.results import save

HERE = Path(__file__).resolve().parent
PLAYBOOK = HERE / "plays" / "converged.yml"
DEPLOY = HERE / "deploys" / "converged.py"
ROUNDS_OF_ANSIBLE = {"ansible, pipelining": 1, "ansible with Mitogen": 1}
UNDO = "rm -rf /opt/bench; userdel bench 2>/dev/null; groupdel bench 2>/dev/null; true"


def undo(bench_nodes: Nodes) -> None:
    """Undo the playbook's changes on all nodes, except installed packages."""
    for name in bench_nodes.names:
        subprocess.run(["ssh", "-F", bench_nodes.ssh_config, name, UNDO], check=True)


def against_ssh(bench_nodes: Nodes) -> list[Contender]:
    provision = peers.provision(bench_nodes.inventory(), PLAYBOOK)
    provision = peers.with_full_cache(provision, bench_nodes.directory)
    logged_in = peers.keeping_logins(provision, bench_nodes.directory)
    bare_ssh = peers.bare_ssh(bench_nodes.ssh_config, bench_nodes.names)
    return [
        logged_in,
        peers.with_empty_cache(logged_in, bench_nodes.directory),
        replace(provision, name="provision, new logins"),
        peers.with_paramiko(provision),
        bare_ssh,
    ]


def nothing_to_change(bench_nodes: Nodes, rounds: int) -> None:
    inventory = bench_nodes.inventory()
    forks = len(bench_nodes.names)
    contenders = [
        *against_ssh(bench_nodes),
        peers.pyinfra(bench_nodes.pyinfra_inventory(), DEPLOY),
        peers.keeping_logins(
            peers.ansible(inventory, PLAYBOOK, forks, mitogen=True), bench_nodes.directory
        ),
        peers.keeping_logins(peers.ansible(inventory, PLAYBOOK, forks), bench_nodes.directory),
    ]
    figures = interleaved(contenders, rounds, rounds_of=ROUNDS_OF_ANSIBLE)
    save("converged", f"52 tasks, nothing to change, {forks} nodes", figures)


def everything_to_change(bench_nodes: Nodes, rounds: int) -> None:
    inventory = bench_nodes.inventory()

    def with_undo(contender: Contender) -> Contender:
        contender = peers.keeping_logins(contender, bench_nodes.directory)
        return replace(contender, before=lambda: undo(bench_nodes))

    contenders = [
        with_undo(against_ssh(bench_nodes)[0]),
        with_undo(peers.ansible(inventory, PLAYBOOK, len(bench_nodes.names))),
    ]
    figures = interleaved(contenders, rounds, warm_up=False, rounds_of=ROUNDS_OF_ANSIBLE)
    save("changing", f"52 tasks, everything to change, {len(bench_nodes.names)} nodes", figures)


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument(
        "--only-ssh", action="store_true", help="compare only with ssh, and save nothing"
    )
    options = parser.parse_args()
    with nodes(options.nodes) as bench_nodes:
        measure_once(peers.provision(bench_nodes.inventory(), HERE / "plays" / "prepare.yml"))
        if options.only_ssh:
            for name, figures in interleaved(against_ssh(bench_nodes), options.rounds).items():
                print(f"{name:<30}{figures.wall:>8.3f} s{figures.cpu:>8.3f} s CPU")
            return
        nothing_to_change(bench_nodes, options.rounds)
        everything_to_change(bench_nodes, options.rounds)


if __name__ == "__main__":
    main()
