#!/usr/bin/env python3
"""Measure the three commands against their floor, and `bootstrap` against ansible-playbook.

    benchmarks/bootstrap.py [--no-ansible] [--no-cold] [--nodes N] [--rounds N] [--release CODENAME]

provision and the floor take turns, each on new nodes from the same baked image. ansible-playbook
plays consul.yml and swarm.yml once per strategy, on nodes that `up` has created from that image.
The cold `up` builds both the plain and the baked image, without a registry.

Do not compare absolute times of different runs. Quote the ratios.
"""

from __future__ import annotations

import argparse
import json
import os
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import docker
from common import floor, peers
from common.measure import Contender, Measurements, Sample, measure_once
from common.results import save

from provision.cluster.cluster import Cluster
from provision.resources import resource

NAME = f"bench{os.getpid()}"
SOURCES = {"docker_source": "distribution", "consul_source": "distribution"}
# Ansible's modules need Docker's SDK on the nodes. provision's do not.
SHARED_IMAGE = {**SOURCES, "docker_python_sdk": True}
FLOOR, BOTH, COLD = "the floor", "up and bootstrap", "up without images"


@dataclass(frozen=True)
class Workspace:
    """A folder for one cluster."""

    folder: Path
    env: Mapping[str, str] = field(default_factory=dict)

    def measure(self, command: str, *arguments: str) -> Sample:
        env = {**self.env, "PROVISION_DIR": str(self.folder), "PROVISION_CLUSTER": NAME}
        argv = [peers.peer("provision"), command, *arguments]
        return measure_once(Contender(command, argv, env, cwd=self.folder))

    @property
    def cluster(self) -> Cluster:
        return Cluster.open(self.folder, NAME)


@contextmanager
def new_workspace(**env: str) -> Iterator[Workspace]:
    with tempfile.TemporaryDirectory() as folder:
        workspace = Workspace(Path(folder), env)
        try:
            yield workspace
        finally:
            workspace.measure("down", "--yes")


def record_cluster(up: Sequence[str]) -> tuple[floor.Recording, str]:
    """Bake the image, and return a cluster for the floor, and the versions of its programs."""
    with new_workspace() as workspace:
        workspace.measure(*up)
        workspace.measure("bootstrap", "swarm")
        names = list(workspace.cluster.endpoints)
        node = docker.from_env().containers.get(names[0])
        engine = node.exec_run("docker version -f {{.Server.Version}}").output.decode().strip()
        consul = node.exec_run("consul version").output.decode().split()[1].lstrip("v")
        return floor.record(names), f"Docker {engine}, Consul {consul}"


def measure_provision(up: Sequence[str]) -> dict[str, Sample]:
    with new_workspace() as workspace:
        created = workspace.measure(*up)
        formed = workspace.measure("bootstrap", "swarm")
        verified = workspace.measure("verify")
    memory = max(created.memory, formed.memory)
    both = Sample(created.wall + formed.wall, created.cpu + formed.cpu, memory)
    return {BOTH: both, "up": created, "bootstrap": formed, "verify": verified}


def measure_floor(recording: floor.Recording) -> Sample:
    with ExitStack() as cleanup:
        wall, cpu = time.perf_counter(), time.process_time()
        floor.form(recording, cleanup)
        return Sample(time.perf_counter() - wall, time.process_time() - cpu, memory=0)


def measure_ansible(up: Sequence[str], *, mitogen: bool) -> dict[str, Measurements]:
    consul, swarm = resource("playbooks", "consul.yml"), resource("playbooks", "swarm.yml")
    with new_workspace() as workspace:
        workspace.measure(*up)
        cluster = workspace.cluster
        forks = len(cluster.endpoints)
        ansible = peers.ansible(cluster.store.inventory, consul, forks, mitogen, str(swarm))
        sample = measure_once(ansible)
        workspace.measure("verify")
    return {ansible.name: Measurements.of([sample])}


def measure_cold(up: Sequence[str]) -> Sample:
    """Measure an `up` that builds its images. Another registry gives them names of their own."""
    client = docker.from_env()
    with new_workspace(PROVISION_REGISTRY=f"127.0.0.1:9/{NAME}") as workspace:
        sample = workspace.measure(*up)
        baked = client.containers.get(next(iter(workspace.cluster.endpoints))).image
    for image in (*baked.tags, baked.labels["provision.baked.base"]):
        client.images.remove(image)
    return sample


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--no-ansible", action="store_true", help="leave out ansible-playbook")
    parser.add_argument("--no-cold", action="store_true", help="leave out the cold `up`")
    parser.add_argument("--nodes", default="3", choices="1357", help="all of them are managers")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--release", default="bookworm", help="Debian's codename")
    options = parser.parse_args()
    size = ("--nodes", options.nodes, "--managers", options.nodes)
    plain_up = ("up", "--driver", "docker", "--release", options.release, *size)
    up = (*plain_up, "-e", json.dumps(SHARED_IMAGE))

    recording, software = record_cluster(up)
    samples: dict[str, list[Sample]] = defaultdict(list)
    for number in range(1, options.rounds + 1):
        for name, sample in {FLOOR: measure_floor(recording), **measure_provision(up)}.items():
            print(f"  {number}  {name:<28} {sample.wall:8.2f} s", file=sys.stderr)
            samples[name].append(sample)
    figures = {name: Measurements.of(rounds) for name, rounds in samples.items()}
    details = {"software of the nodes": software}
    for name in (FLOOR, BOTH):
        walls = [sample.wall for sample in samples[name]]
        details[f"{name}, {len(walls)} rounds"] = f"{min(walls):.1f} to {max(walls):.1f} s"
    if not options.no_cold:
        figures[COLD] = Measurements.of([measure_cold((*plain_up, "-e", json.dumps(SOURCES)))])
    if not options.no_ansible:
        ansible = measure_ansible(up, mitogen=True) | measure_ansible(up, mitogen=False)
        for name, result in ansible.items():
            ratio = result.wall / figures["bootstrap"].wall
            details[f"{name}, against bootstrap"] = f"{ratio:.1f} times"
        figures |= ansible
    title = f"up, bootstrap and verify, {options.nodes} nodes"
    save("bootstrap", title, figures, details, base=FLOOR)


if __name__ == "__main__":
    main()
