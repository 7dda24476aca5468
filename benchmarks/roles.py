#!/usr/bin/env python3
"""Measure `provision test` and `molecule test` with the same role, tests and node image.

benchmarks/roles.py [--rounds N]
"""

import argparse
import os
import shutil
import tempfile
from pathlib import Path

from common import peers
from common.measure import Contender, interleaved
from common.results import save

from provision.machines.docker.engine import Engine
from provision.machines.docker.node_image import NodeImages


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--rounds", type=int, default=3)
    rounds = parser.parse_args().rounds
    molecule = peers.peer("molecule")
    with tempfile.TemporaryDirectory() as folder:
        project = Path(shutil.copytree(peers.HERE / "role", Path(folder, "project")))
        environment = {
            "PATH": f"{molecule.parent}{os.pathsep}{os.environ['PATH']}",
            "PROVISION_DIR": f"{folder}/state",
            "ANSIBLE_HOME": f"{folder}/ansible",
            "ANSIBLE_PIPELINING": "1",
            "NODE_IMAGE": NodeImages(Engine()).ensure(None, lambda machine, line: None),
        }
        test = [peers.peer("provision"), "test", "web", "--plain", "--nodes", "3"]
        figures = interleaved(
            [
                Contender("provision", test, environment, project),
                Contender(
                    "provision, scenario",
                    [peers.peer("provision"), "test", "molecule/default"],
                    environment,
                    project,
                ),
                Contender("molecule", [molecule, "test"], environment, project),
            ],
            rounds,
        )
    save("roles", "testing a small role, 3 nodes", figures)


if __name__ == "__main__":
    main()
