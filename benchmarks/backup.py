#!/usr/bin/env python3
"""Measure the first backup of a cluster with one volume, compared with `ssh tar` into restic.

benchmarks/backup.py [--rounds N] [--megabytes N]
"""

from __future__ import annotations

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from common.measure import Contender, interleaved
from common.results import save

from provision.api import throwaway_cluster

VOLUME = "/var/lib/docker/volumes/rows/_data"
IMAGE = "127.0.0.1:1/idle"
SETUP = f"""
set -e
tar -C /bin -c busybox | docker import - {IMAGE}
docker service create -q --no-resolve-image --name db --mount src=rows,dst=/d \\
    {IMAGE} /busybox sleep 1d
head -c {{megabytes}}M /dev/urandom | split -b 16M - {VOLUME}/
sync
"""


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--megabytes", type=int, default=1024)
    options = parser.parse_args()
    with throwaway_cluster(nodes=1) as cluster, tempfile.TemporaryDirectory() as folder:
        cluster.bootstrap()
        config = cluster.workspace / "clusters" / cluster.name / "ssh_config"
        ssh = ["ssh", "-F", str(config), cluster.nodes[0]]
        subprocess.run([*ssh, SETUP.format(megabytes=options.megabytes)], check=True)
        repository, empty = Path(folder, "repository"), Path(folder, "empty")
        variables = {
            "RESTIC_REPOSITORY": str(repository),
            "RESTIC_PASSWORD": "bench",
            "RESTIC_CACHE_DIR": f"{repository}/cache",
        }
        subprocess.run(["restic", "init", "-qr", empty], env=os.environ | variables, check=True)

        def reset() -> None:
            shutil.rmtree(repository, ignore_errors=True)
            shutil.copytree(empty, repository)

        script = f'"$@" tar -C {VOLUME} -c . | restic backup -q --stdin'
        commands = {
            "provision": [
                sys.executable,
                "-m",
                "provision",
                "--cluster",
                cluster.name,
                "cluster",
                "backup",
            ],
            "ssh tar into restic": ["/bin/sh", "-c", script, "sh", *ssh],
        }
        contenders = [
            Contender(name, argv, variables, before=reset) for name, argv in commands.items()
        ]
        figures = interleaved(contenders, options.rounds, warm_up=False)
        save(
            "backup",
            f"Backup of a cluster with a volume of {options.megabytes} MB",
            figures,
            base="ssh tar into restic",
        )


if __name__ == "__main__":
    main()
