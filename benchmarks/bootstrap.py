#!/usr/bin/env python3
"""Measure each phase from an empty machine to a verified cluster, compared with ansible-playbook.

    benchmarks/bootstrap.py [--no-ansible] [--nodes N] [--rounds N] [--release CODENAME]

All runs start from the plain node image, which is created first and not measured. The first time,
provision installs Docker and Consul and keeps the result as an image. Afterwards, it starts from
that image. ansible-playbook installs both on each node. All runs use the same playbooks (install,
consul, swarm). They run one after the other, each on its own machines.

Elections take a random time, so the round with the median duration is reported.

Do not compare absolute times of different runs. Quote the ratios.
"""

from __future__ import annotations

import argparse
import os
import resource as resource_usage
import subprocess
import tempfile
import time
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from common import peers
from common.measure import Measurements
from common.results import save
from common.timings import Timings

from provision.cluster.cluster import Cluster
from provision.cluster.commands.bake import bake
from provision.cluster.commands.bootstrap.command import bootstrap
from provision.cluster.commands.down import down
from provision.cluster.commands.verify import verify
from provision.cluster.up import up
from provision.machines.baked_image import remove
from provision.machines.docker.engine import Engine
from provision.resources import resource

PLAYBOOKS = ("install", "consul", "swarm")
AGAIN = "bootstrap again (nothing to change)"
FIRST = "provision, first time"
AFTERWARDS = "provision, afterwards"


def ignore_progress(machine: str, line: str) -> None:
    """Ignore a progress line."""


def measure_provision(workspace: Path, nodes: int, release: str) -> dict[str, float]:
    """Return the seconds per phase until the cluster is verified."""
    timings = Timings()
    shape = {"nodes": nodes, "image": release}
    try:
        timings.seconds = dict(up(workspace, "bench-a", shape, driver="docker").seconds)
        with timings.phase("bootstrap"):
            bootstrap(workspace, "bench-a")
        with timings.phase("verify"):
            verdict = verify(workspace, "bench-a")
        assert verdict.exit_code == 0, "a check failed"
        with timings.phase(AGAIN):
            bootstrap(workspace, "bench-a")
    finally:
        down(workspace, "bench-a", progress=ignore_progress)
    return timings.seconds


def measure_ansible(workspace: Path, nodes: int, release: str) -> dict[str, float]:
    """Return the seconds per playbook that ansible-playbook takes with pipelining."""
    ansible = peers.peer("ansible-playbook")
    timings = Timings()
    environment = {
        **os.environ,
        "ANSIBLE_PIPELINING": "1",
        "ANSIBLE_FORKS": str(max(5, nodes)),
        "ANSIBLE_HOME": str(workspace / "ansible"),
    }
    try:
        shape = {"nodes": nodes, "image": release}
        up(workspace, "bench-b", shape, driver="docker", install=False)
        inventory = Cluster.open(workspace, "bench-b").store.inventory
        # community.docker's modules need the Docker SDK on the node. provision's modules do not.
        extra_vars = ["-e", "docker_python_sdk=true"]
        for name in PLAYBOOKS:
            with timings.phase(name):
                subprocess.run(
                    [ansible, "-i", inventory, resource("playbooks", f"{name}.yml"), *extra_vars],
                    env=environment,
                    check=True,
                    stdout=subprocess.DEVNULL,
                )
        with timings.phase(AGAIN):
            for name in PLAYBOOKS[1:]:
                subprocess.run(
                    [ansible, "-i", inventory, resource("playbooks", f"{name}.yml"), *extra_vars],
                    env=environment,
                    check=True,
                    stdout=subprocess.DEVNULL,
                )
    finally:
        down(workspace, "bench-b", progress=ignore_progress)
    return timings.seconds


def show(title: str, seconds: Mapping[str, float]) -> None:
    print(f"\n{title}")
    for phase, duration in seconds.items():
        print(f"  {phase:<44} {duration:8.1f} s")


def total_figures(phases: Mapping[str, float], cpu: float) -> Measurements:
    """Return the figures of all phases except the repeated bootstrap."""
    wall = sum(seconds for phase, seconds in phases.items() if phase != AGAIN)
    memory = resource_usage.getrusage(resource_usage.RUSAGE_SELF).ru_maxrss / 1024
    return Measurements(wall=wall, cpu=cpu, memory=memory, rounds=1)


def longest_phases(phases: Mapping[str, float]) -> str:
    """Return the four longest phases with their durations."""
    ranked_phases = sorted(
        ((duration, name) for name, duration in phases.items() if name != AGAIN), reverse=True
    )
    return ", ".join(f"{phase} {seconds:.1f} s" for seconds, phase in ranked_phases[:4])


def cpu_seconds() -> float:
    """Return the CPU time of this process and of the children that it has waited for."""
    return sum(os.times()[:4])


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--no-ansible", action="store_true", help="only provision")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--release", default="bookworm", help="Debian's codename")
    options = parser.parse_args()

    figures: dict[str, Measurements] = {}
    phases: dict[str, dict[str, float]] = {}
    with tempfile.TemporaryDirectory() as folder:
        began = time.perf_counter()
        for name in (FIRST, AFTERWARDS):
            rounds = []
            for _ in range(options.rounds):
                if name == FIRST:
                    remove(Engine(), [bake(options.release, {}, progress=ignore_progress).image])
                cpu_before = cpu_seconds()
                seconds = measure_provision(Path(folder), options.nodes, options.release)
                rounds.append((total_figures(seconds, cpu_seconds() - cpu_before), seconds))
            rounds.sort(key=lambda result: result[0].wall)
            median, phases[name] = rounds[len(rounds) // 2]
            figures[name] = replace(median, rounds=len(rounds))
            show(f"{name} ({rounds[0][0].wall:.1f} to {rounds[-1][0].wall:.1f} s)", phases[name])
        if not options.no_ansible:
            cpu_before = cpu_seconds()
            ansible_seconds = measure_ansible(Path(folder), options.nodes, options.release)
            figures["ansible-playbook (not verified)"] = total_figures(
                ansible_seconds, cpu_seconds() - cpu_before
            )
            show(
                "ansible-playbook, pipelining, without creating and verifying machines",
                ansible_seconds,
            )
            provision = sum(
                phases[FIRST][name] for name in ("Node image", "Docker and Consul", "bootstrap")
            )
            ansible = sum(ansible_seconds[name] for name in PLAYBOOKS)
            print(f"\nsame playbooks, from bare machines: {ansible / provision:.1f}x faster")
            print(f"nothing to change: {ansible_seconds[AGAIN] / phases[FIRST][AGAIN]:.1f}x faster")
        print(f"\nwhole run: {time.perf_counter() - began:.0f} s")
    save(
        "bootstrap",
        f"up, bootstrap and verify, {options.nodes} nodes",
        figures,
        {f"longest phases of {name}": longest_phases(phases[name]) for name in phases},
        base=FIRST,
    )


if __name__ == "__main__":
    main()
