"""Run a service with a secret on the swarm of three Debian releases, and check both."""

from tests.integration.cluster.conftest import CommandLine
from tests.waiting import eventually

# The service exits on SIGTERM, so that a stopping Engine does not wait for it.
_SERVICE = """
echo kept-secret | docker secret create pw - >/dev/null
docker service create -d --name web --replicas 2 --secret pw --endpoint-mode dnsrr \
    provision/probe:1 sh -c 'trap exit TERM; while :; do sleep 1; done' >/dev/null 2>&1
"""


def wait_for_output(cluster: CommandLine, number: int, command: str, expected: str) -> None:
    """Wait until a command on a node prints the expected output."""
    eventually(
        lambda: cluster.on(number, command, check=False).strip(),
        f"{command} prints {expected}",
        accept=lambda output: output == expected,
    )


def wait_for_service(cluster: CommandLine, number: int) -> None:
    """Wait until all replicas of the service run, and check its secret."""
    list_replicas = "docker service ls --format '{{.Replicas}}' --filter name=web"
    wait_for_output(cluster, number, list_replicas, "2/2")
    read_secret = "docker exec $(docker ps -qf name=web. | head -1) cat /run/secrets/pw"
    secrets = {cluster.on(node, read_secret, check=False).strip() for node in (1, 2, 3)}
    assert "kept-secret" in secrets


def start_service(cluster: CommandLine) -> None:
    cluster.on(1, _SERVICE)
    wait_for_service(cluster, 1)


def assert_swarm_is_healthy(cluster: CommandLine) -> None:
    assert not any(cluster.verify("-k", "swarm").values())
