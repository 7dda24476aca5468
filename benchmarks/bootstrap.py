#!/usr/bin/env python3
"""Measure the three commands against their floor, and `bootstrap` against ansible-playbook.

    benchmarks/bootstrap.py [--against REVISION] [--no-ansible] [--no-cold] [--no-empty-cache]
                            [--nodes N] [--rounds N] [--release CODENAME]

The floor, provision with a full and with an empty cache, and an earlier revision take turns, each
on new nodes from a baked image. The template cache is empty only before `up`. ansible-playbook
plays consul.yml and swarm.yml once per strategy, on nodes that `up` has created from that image.
The cold `up` builds both the plain and the baked image, without a registry. The comparison with
an earlier revision is only printed, because the saved results describe today's code.

Do not compare absolute times of different runs. Quote the ratios.
"""

import argparse
import json
import os
import statistics
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

import docker
from common import earlier, floor, peers
from common.earlier import Program
from common.measure import Contender, Measurements, Sample, measure_once
from common.results import save

from provision.cluster.cluster import Cluster
from provision.resources import resource

NAME = f"bench{os.getpid()}"
SOURCES = {"docker_source": "distribution", "consul_source": "distribution"}
# Ansible's modules need Docker's SDK on the nodes. provision's do not.
SHARED_IMAGE = {**SOURCES, "docker_python_sdk": True}
FLOOR, BOTH, COLD = "the floor", "up and bootstrap", "up without images"
EMPTY = "empty cache"


@dataclass(frozen=True)
class Workspace:
    """A folder for one cluster."""

    folder: Path
    program: Program
    env: Mapping[str, str] = field(default_factory=dict)

    def measure(self, command: str, *arguments: str) -> Sample:
        env = {**self.program.env, **self.env}
        env |= {"PROVISION_DIR": str(self.folder), "PROVISION_CLUSTER": NAME}
        argv = [self.program.path, command, *arguments]
        return measure_once(Contender(command, argv, env, cwd=self.folder))

    @property
    def cluster(self) -> Cluster:
        return Cluster.open(self.folder, NAME)


@contextmanager
def new_workspace(program: Program | None = None, **env: str) -> Iterator[Workspace]:
    with tempfile.TemporaryDirectory() as folder:
        workspace = Workspace(Path(folder), program or Program(peers.peer("provision")), env)
        try:
            yield workspace
        finally:
            workspace.measure("down", "--yes")


def record_cluster(up: Sequence[str]) -> tuple[floor.Recording, str]:
    """Bake the image, and return a cluster for the floor, and the versions of its programs."""
    with new_workspace() as workspace:
        workspace.measure(*up)
        workspace.measure("bootstrap", "swarm")
        workspace.measure("verify")  # fills the caches
        names = list(workspace.cluster.endpoints)
        node = docker.from_env().containers.get(names[0])
        engine = node.exec_run("docker version -f {{.Server.Version}}").output.decode().strip()
        consul = node.exec_run("consul version").output.decode().split()[1].lstrip("v")
        return floor.record(names), f"Docker {engine}, Consul {consul}"


def measure_provision(
    up: Sequence[str], program: Program | None = None, **env: str
) -> dict[str, Sample]:
    with new_workspace(program, **env) as workspace:
        created = workspace.measure(*up)
        formed = workspace.measure("bootstrap", "swarm")
        verified = workspace.measure("verify")
    memory = max(created.memory, formed.memory)
    both = Sample(created.wall + formed.wall, created.cpu + formed.cpu, memory)
    return {BOTH: both, "up": created, "bootstrap": formed, "verify": verified}


def measure_with_empty_cache(up: Sequence[str]) -> dict[str, Sample]:
    with tempfile.TemporaryDirectory() as folder:
        return measure_provision(up, PROVISION_TEMPLATE_CACHE=folder)


def take_turns(
    turns: Mapping[str, Callable[[], Mapping[str, Sample]]], rounds: int
) -> dict[str, list[Sample]]:
    """Return the samples of each row. The key of a turn is appended to the names of its rows."""
    samples: dict[str, list[Sample]] = defaultdict(list)
    for number in range(1, rounds + 1):
        for label, measure in turns.items():
            for command, sample in measure().items():
                name = f"{command}, {label}" if label else command
                print(f"  {number}  {name:<30} {sample.wall:8.2f} s", file=sys.stderr)
                samples[name].append(sample)
    return samples


def ratios(samples: Mapping[str, Sequence[Sample]], release: str) -> dict[str, str]:
    """Compare each row with that of an earlier release.

    A late election adds 3 s to some rounds, so the fastest ones vary less than the medians.
    """
    details = {}
    for command in (BOTH, "up", "bootstrap", "verify"):
        before = [sample.wall for sample in samples[f"{command}, {release}"]]
        for name in (command, f"{command}, {EMPTY}"):
            if walls := [sample.wall for sample in samples.get(name, ())]:
                median, fastest = (
                    statistics.median(walls) / statistics.median(before),
                    min(walls) / min(before),
                )
                details[f"{name}, against {release}"] = (
                    f"{median:.2f}, and {fastest:.2f} for the fastest rounds"
                )
    return details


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
    parser.add_argument("--against", metavar="REVISION", help="also measure this Git revision")
    parser.add_argument("--no-empty-cache", action="store_true", help="leave out the empty cache")
    parser.add_argument("--no-ansible", action="store_true", help="leave out ansible-playbook")
    parser.add_argument("--no-cold", action="store_true", help="leave out the cold `up`")
    parser.add_argument("--nodes", default="3", choices="1357", help="all of them are managers")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--release", default="bookworm", help="Debian's codename")
    options = parser.parse_args()
    size = ("--nodes", options.nodes, "--managers", options.nodes)
    plain_up = ("up", "--driver", "docker", "--release", options.release, *size)
    up = (*plain_up, "-e", json.dumps(SHARED_IMAGE))

    with tempfile.TemporaryDirectory() as folder:
        program = earlier.install(options.against, Path(folder)) if options.against else None
        recording, software = record_cluster(up)
        turns = {"": lambda: {FLOOR: measure_floor(recording), **measure_provision(up)}}
        if not options.no_empty_cache:
            turns[EMPTY] = partial(measure_with_empty_cache, up)
        if program:
            release = earlier.version(program)
            turns[release] = partial(measure_provision, up, program)
            turns[release]()  # bakes its image, and fills its caches
        samples = take_turns(turns, options.rounds)
    if program:
        for what, value in ratios(samples, release).items():
            print(f"{what}: {value}")
        samples = {name: rounds for name, rounds in samples.items() if not name.endswith(release)}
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
