#!/usr/bin/env python3
"""Measure copying: one large file compared with scp, and many small files compared with Ansible.

    benchmarks/files.py [--rounds N] [--megabytes N] [--small N] [--ansible-small N]

With ``--small 0``, only the large file is measured.

Ansible copies a folder file by file. It therefore gets a smaller folder, and its time is scaled up.
"""

import argparse
import os
import subprocess
import tempfile
from pathlib import Path

from common import peers
from common.measure import Contender, Measurements, interleaved, measure_once
from common.nodes import Nodes, nodes
from common.results import save

HERE = Path(__file__).resolve().parent
LARGE = HERE / "plays" / "large.yml"
TREE = HERE / "plays" / "tree.yml"


def remove(bench_nodes: Nodes, path: str) -> None:
    for name in bench_nodes.names:
        subprocess.run(["ssh", "-F", bench_nodes.ssh_config, name, f"rm -rf {path}"], check=True)


def scp(bench_nodes: Nodes, file: Path) -> Contender:
    copies = "".join(
        f"scp -q -F {bench_nodes.ssh_config} {file} {name}:/opt/bench-large & "
        for name in bench_nodes.names
    )
    return Contender(
        "scp",
        ["/bin/sh", "-c", copies + "wait"],
        before=lambda: remove(bench_nodes, "/opt/bench-large"),
    )


def with_removal(
    contender: Contender, name: str, bench_nodes: Nodes, path: str | None
) -> Contender:
    before = (lambda: remove(bench_nodes, path)) if path else None
    return Contender(name, contender.argv, contender.env, contender.cwd, before)


def make_tree(root: Path, count: int) -> Path:
    for number in range(count):
        folder = root / f"folder{number % 50}"
        folder.mkdir(parents=True, exist_ok=True)
        (folder / f"file{number}").write_bytes(os.urandom(500))
    return root


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--megabytes", type=int, default=200)
    parser.add_argument("--small", type=int, default=2000)
    parser.add_argument("--ansible-small", type=int, default=100)
    options = parser.parse_args()
    with nodes(3) as bench_nodes, tempfile.TemporaryDirectory() as folder:
        large_file = Path(folder) / "large"
        large_file.write_bytes(os.urandom(options.megabytes << 20))
        inventory = bench_nodes.inventory()
        copy_large = peers.provision(inventory, LARGE, "-e", f"large_file={large_file}")
        measure_once(copy_large)  # installs the agent
        copy_large = with_removal(copy_large, "provision", bench_nodes, "/opt/bench-large")
        figures = interleaved(
            [
                copy_large,
                peers.with_paramiko(copy_large),
                scp(bench_nodes, large_file),
            ],
            options.rounds,
            warm_up=False,
        )
        save("large-file", f"{options.megabytes} MB to 3 nodes", figures)
        if not options.small:
            return
        tree = make_tree(Path(folder) / "tree", options.small)
        small_tree = make_tree(Path(folder) / "part", options.ansible_small)
        copy_tree = peers.provision(inventory, TREE, "-e", f"tree={tree}")
        ansible_copy = peers.ansible(inventory, TREE, 5, False, "-e", f"tree={small_tree}")
        figures = interleaved(
            [with_removal(copy_tree, "provision", bench_nodes, "/opt/bench-tree")],
            options.rounds,
            warm_up=False,
        )
        measure_once(copy_tree)
        unchanged_figures = interleaved(
            [with_removal(copy_tree, "provision, unchanged", bench_nodes, None)],
            options.rounds,
            warm_up=False,
        )
        sample = measure_once(with_removal(ansible_copy, "ansible", bench_nodes, "/opt/bench-tree"))
        scale = options.small / options.ansible_small
        figures["provision, unchanged"] = unchanged_figures["provision, unchanged"]
        figures["ansible (scaled up)"] = Measurements(
            sample.wall * scale, sample.cpu * scale, sample.memory, 1
        )
        save("tree", f"{options.small} small files to 3 nodes", figures)


if __name__ == "__main__":
    main()
