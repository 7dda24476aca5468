"""Select the Consul and the Docker that the tests install. The default is Debian's packages.

PROVISION_TEST_CONSUL  a Consul program. If it lists several like PATH, from the oldest to the
                       newest, clusters get the last, and the upgrade test goes through them.
PROVISION_TEST_DOCKER  the URL of Docker's repository or of a mirror, as for docker_repository_url

Tests about a particular source or version name it themselves.
"""

import json
import os
from collections.abc import Sequence
from pathlib import Path

CONSUL_PROGRAMS = [
    Path(path).expanduser().resolve(strict=True)
    for path in os.environ.get("PROVISION_TEST_CONSUL", "").split(os.pathsep)
    if path
]
DOCKER_REPOSITORY = os.environ.get("PROVISION_TEST_DOCKER", "")

DEBIAN = {"consul_source": "distribution", "docker_source": "distribution"}

SOFTWARE = dict(DEBIAN)
"""The variables of the roles."""
if CONSUL_PROGRAMS:
    SOFTWARE |= {"consul_source": "file", "consul_file": str(CONSUL_PROGRAMS[-1])}
if DOCKER_REPOSITORY:
    SOFTWARE |= {"docker_source": "docker-ce", "docker_repository_url": DOCKER_REPOSITORY}

OPTIONS = ("-e", json.dumps(SOFTWARE))

PATIENT_GOSSIP = 'gossip_lan {\nprobe_interval = "10s"\nprobe_timeout = "5s"\n}'
"""For emulated VMs. They pause for seconds under load, which Consul's defaults count as failure."""

NO_REGISTRY = "127.0.0.1:9/"
"""A prefix for images that do not exist. Without it, a node asks Docker Hub."""

_INSTALLING_COMMANDS = (["up"], ["test"], ["image", "bake"])


def with_software(arguments: Sequence[str], workspace: Path) -> list[str]:
    """Add ``OPTIONS`` to a command that installs a new cluster. The command's own options win.

    Later commands stay as they are, because a cluster has to remember its software.
    """
    words = list(arguments)
    cluster, start = (words[1], 2) if words[:1] == ["--cluster"] else ("*", 0)
    is_installed = any(workspace.glob(f"clusters/{cluster}/group_vars/all/versions.yml"))
    for command in _INSTALLING_COMMANDS:
        end = start + len(command)
        if words[start:end] == command and not (is_installed and command == ["up"]):
            return [*words[:end], *OPTIONS, *words[end:]]
    return words


if __name__ == "__main__":
    print(OPTIONS[1])
