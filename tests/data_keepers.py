"""Shell commands for workloads whose data must survive. Each takes `run`, a shell on one node."""

import shlex
from collections.abc import Callable

Run = Callable[[str], str]

IMAGE = "127.0.0.1:1/bb:1"
"""Swarm tries to pull a task's image first. With this name, the attempt stays on the node."""

IMPORT_IMAGE = f"""
set -e
root=$(mktemp -d)
mkdir "$root/bin" "$root/tmp"
cp /bin/busybox "$root/bin/"
chroot "$root" /bin/busybox --install -s /bin
tar -C "$root" -c . | docker import --change 'CMD ["sh"]' - {IMAGE}
rm -r "$root"
"""
"""Build a busybox image on a node, without a registry."""

APPEND = """
trap 'exit 0' TERM
echo "$(hostname)" >> /data/starts
touch /data/lines
number=$(wc -l < /data/lines)
while :; do
    number=$((number + 1))
    echo "$number" >> /data/lines
    sleep 1 & wait
done
"""
"""Append the next number to /data/lines every second, and a line to /data/starts at each start."""


def create_writer(run: Run, name: str, *options: str) -> None:
    """Create a service that appends numbered lines to the local volume NAME_data.

    Parameters:
        run: a shell on a manager.
        options: more options of ``docker service create``.
    """
    create = ["docker", "service", "create", "--detach", "--no-resolve-image", "--name", name]
    mount = ["--mount", f"source={name}_data,target=/data", "--restart-delay", "1s"]
    run(shlex.join([*create, *mount, *options, IMAGE, "sh", "-c", APPEND]))


def run_writer(run: Run, name: str, *options: str) -> None:
    """Start a plain container that appends numbered lines to the local volume NAME_data."""
    start = ["docker", "run", "--detach", "--name", name, "--volume", f"{name}_data:/data"]
    run(shlex.join([*start, *options, IMAGE, "sh", "-c", APPEND]))


def writer_node(run: Run, name: str) -> str:
    """Return the node on which a service's task runs, or "". `run` is a shell on a manager."""
    tasks = run(
        f"docker service ps {name} --filter desired-state=running "
        "--format '{{.Node}} {{.CurrentState}}' || true"
    )
    return next((line.split()[0] for line in tasks.splitlines() if " Running " in line), "")


def volume_file(run: Run, volume: str, file: str) -> str:
    """Return the text of a file in a node's volume, or "" if either does not exist."""
    folder = f"$(docker volume inspect --format '{{{{.Mountpoint}}}}' {volume})"
    return run(f'folder={folder} && cat "$folder/{file}" || true')


def lines_written(run: Run, name: str) -> int:
    """Return how many lines a writer's volume has on a node. Fail if one of them is missing."""
    lines = volume_file(run, f"{name}_data", "lines").split()
    assert lines == [str(number + 1) for number in range(len(lines))], lines
    return len(lines)
