"""Collect the JSON and JUnit reports that only a real cluster can produce."""

import subprocess
from collections.abc import Callable
from pathlib import Path

Run = Callable[..., subprocess.CompletedProcess[str]]
"""Runs provision with the given arguments for one cluster, and fails unless it exits with 0."""

OF_CLUSTER = (
    "status --json",
    "plan --json",
    "node ls --json",
    "swarm tokens --json",
    "machine inspect {cluster}-node-1",
    "inventory --list",
)
OF_WEB_EXAMPLE = (
    "deploy ls --json",
    "deploy ps web --json",
    "deploy services web --json",
    "service ls --json",
    "service ps web_web --json",
)
MONITORING = "monitoring status --json"
DRILL = "drill swarm-leader --json -"
VERIFY_JSON = "verify --json"
VERIFY_JUNIT = "verify --junit"


def printed(run: Run, cluster: str, commands: tuple[str, ...]) -> dict[str, str]:
    """Return the standard output of each command."""
    return {line: run(*line.format(cluster=cluster).split()).stdout for line in commands}


def collect(run: Run, folder: Path, cluster: str, has: Callable[[str], bool]) -> dict[str, str]:
    """Create a cluster, return all its outputs by command, and remove it.

    Parameters:
        has: tells whether the release has the command of a command line.
    """
    try:
        sources = ("-e", "consul_source=distribution", "-e", "docker_source=distribution")
        run("up", "--nodes", "3", "--cpus", "1", "--memory", "1024", "--driver", "docker", *sources)
        run("bootstrap")
        run("verify", "--json", "verify.json", "--junit", "verify.xml")
        outputs = printed(run, cluster, OF_CLUSTER)
        outputs[VERIFY_JSON] = (folder / "verify.json").read_text()
        outputs[VERIFY_JUNIT] = (folder / "verify.xml").read_text()
        if commands := tuple(filter(has, OF_WEB_EXAMPLE)):
            run("deploy", "example", "web")
            outputs |= printed(run, cluster, commands)
            run("deploy", "rm", "--yes", "web")
        variables = folder / ".provision" / "clusters" / cluster / "group_vars" / "all"
        (variables / "drills.yml").write_text("drills: allowed\n")
        outputs |= printed(run, cluster, (DRILL,))
        run("monitoring", "install", "1")
        return outputs | printed(run, cluster, (MONITORING,))
    finally:
        run("down", "--yes")
