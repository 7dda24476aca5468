#!/usr/bin/env python3
"""Measure the first backup of a cluster with one volume, compared with `ssh tar` into restic.

Then measure the node's memory and the pause for many files. The node has 512 MiB.

benchmarks/backup.py [--rounds N] [--megabytes N] [--files N]
"""

import argparse
import os
import shlex
import shutil
import statistics
import subprocess
import tempfile
from pathlib import Path

from common import peers
from common.measure import Contender, interleaved
from common.results import save

from provision.api import throwaway_cluster
from provision.cluster.nodes.data.archives import _command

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
FILL = """
import os, sys
top, count, per_folder = sys.argv[1], *map(int, sys.argv[2:])
for number in range(count):
    if number % per_folder == 0:
        os.makedirs(folder := f"{top}/{number}")
    os.mknod(f"{folder}/upload-{number}.jpg")
"""
PEAK = """
import subprocess, sys, time

def resident(pid):
    try:
        children = open(f"/proc/{pid}/task/{pid}/children").read().split()
        own = open(f"/proc/{pid}/smaps_rollup").read().split("Pss:")[1].split()[0]
    except (OSError, IndexError):
        return 0
    return int(own) + sum(map(resident, children))

process, peak = subprocess.Popen(sys.argv[1], shell=True), 0
while process.poll() is None:
    peak = max(peak, resident(process.pid))
    time.sleep(0.05)
print(peak / 1024)
sys.exit(process.returncode)
"""
"""Prints the peak memory of a command and its children in MiB."""


def many_files(ssh: list[str], files: int, rounds: int) -> dict[str, str]:
    """Return the figures for the node's memory and for the pause."""

    def numbers(script: str) -> list[float]:
        return list(map(float, subprocess.check_output([*ssh, f"set -e; {script}"]).split()))

    def python(*arguments: object) -> list[float]:
        return numbers(shlex.join(["python3", "-c", *map(str, arguments)]))

    steps = {
        "pack": f"{_command('pack', ['rows'])} > {VOLUME}.tar",
        "unpack": f"{_command('unpack', {'rows': VOLUME}, {'rows': {}})} < {VOLUME}.tar",
    }
    details = {}
    for layout, per_folder in (("one folder", files), ("folders of 100", 100)):
        peaks: dict[str, list[float]] = {step: [] for step in steps}
        for count in (files // 10, files):
            numbers(f"find {VOLUME} -mindepth 1 -delete; rm -rf {VOLUME}.provision-new")
            python(FILL, VOLUME, count, per_folder)
            numbers("sleep 2")  # Files that have just been written are copied twice.
            for step, command in steps.items():
                peaks[step] += python(PEAK, command)
        for step, (few, many) in peaks.items():
            details[f"memory to {step} {files:,} and {files // 10:,} files in {layout}"] = (
                f"{many:.0f} and {few:.0f} MiB, {many / few:.2f} times"
            )
    script = f"""since=$(date +%s.%N); {steps["pack"]}
        date +%s%N; find {VOLUME} -printf '%C@ %p\\n' > /dev/null; date +%s%N
        docker events --since $since --until $(date +%s.%N) -f event=pause -f event=unpause \\
            --format '{{{{.TimeNano}}}}'"""
    times = [numbers(script) for _ in range(rounds)]
    find, pause = (statistics.median(row[n + 1] - row[n] for row in times) / 1e9 for n in (0, 2))
    details[f"pause for {files:,} unchanged files, and one find"] = (
        f"{pause:.2f} and {find:.2f} s, {pause / find:.2f} times"
    )
    return details


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--megabytes", type=int, default=1024)
    parser.add_argument("--files", type=int, default=500_000)
    options = parser.parse_args()
    with throwaway_cluster(nodes=1, memory=512) as cluster, tempfile.TemporaryDirectory() as folder:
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
                peers.peer("provision"),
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
        ratio = figures["provision"].wall / figures["ssh tar into restic"].wall
        save(
            "backup",
            f"Backup of a cluster with a volume of {options.megabytes} MB",
            figures,
            {"duration": f"{ratio:.2f} times", **many_files(ssh, options.files, options.rounds)},
            base="ssh tar into restic",
        )


if __name__ == "__main__":
    main()
