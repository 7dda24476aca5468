#!/usr/bin/env python3
"""Measure how up, bootstrap, verify and status grow from a small cluster to a large one.

    benchmarks/nodes.py [--nodes SMALL LARGE] [--rounds N] [--image IMAGE] [--memory MIB]

The two sizes take turns, each on its own container nodes. A first small cluster, which bakes the
node image, is not measured. The CPU time is the whole machine's, and must not grow per node.

Do not compare absolute times of different runs. Quote the ratios.
"""

import argparse
import os
import sys
import tempfile
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from common import machine, peers
from common.measure import Contender, Measurements, Sample, measure_once
from common.results import save

COMMANDS = ("up", "bootstrap", "verify", "status")
SOURCES = ("-e", "docker_source=distribution", "-e", "consul_source=distribution")


def measure_cluster(nodes: int, up_options: Sequence[str]) -> dict[str, Sample]:
    """Create a cluster, run each command once, and remove the cluster."""
    samples = {}
    with tempfile.TemporaryDirectory() as folder:

        def measure(command: str, *options: str) -> Sample:
            program = (peers.peer("provision"), "--cluster", f"bench{os.getpid()}")
            contender = Contender(command, [*program, command, *options], cwd=Path(folder))
            cpu_before = machine.cpu_seconds()
            sample = measure_once(contender)
            return replace(sample, cpu=machine.cpu_seconds() - cpu_before)

        try:
            for command in COMMANDS:
                options = ("--nodes", str(nodes), *up_options) if command == "up" else ()
                samples[command] = measure(command, *options)
                line = f"  {command}, {nodes} nodes: {samples[command].wall:.1f} s"
                print(line, file=sys.stderr)
        finally:
            measure("down", "--yes")
    return samples


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--nodes", type=int, nargs=2, default=(3, 30), metavar=("SMALL", "LARGE"))
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--image", default="bookworm", help="Debian's codename, or a node image")
    parser.add_argument("--memory", default="768", help="MiB per node; all nodes have to fit")
    options = parser.parse_args()
    small, large = options.nodes
    up_options = (
        "--driver",
        "docker",
        "--image",
        options.image,
        "--memory",
        options.memory,
        *SOURCES,
    )

    print("warm-up", file=sys.stderr)
    measure_cluster(small, up_options)
    samples: dict[tuple[str, int], list[Sample]] = defaultdict(list)
    for number in range(1, options.rounds + 1):
        print(f"round {number}", file=sys.stderr)
        for nodes in (small, large):
            for command, sample in measure_cluster(nodes, up_options).items():
                samples[command, nodes].append(sample)
    figures, baselines, details = {}, {}, {}
    for command in COMMANDS:
        for nodes in (small, large):
            figures[f"{command}, {nodes} nodes"] = Measurements.of(samples[command, nodes])
            baselines[f"{command}, {nodes} nodes"] = f"{command}, {small} nodes"
        per_node = [figures[f"{command}, {nodes} nodes"].cpu / nodes for nodes in (small, large)]
        what = f"{command}: the machine's CPU time per node, with {small} and {large} nodes"
        details[what] = " and ".join(f"{seconds:.2f} s" for seconds in per_node)
    title = f"{large} nodes against {small}"
    save("nodes", title, figures, details, base=f"{small} nodes", baselines=baselines)


if __name__ == "__main__":
    main()
