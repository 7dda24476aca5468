"""Create nodes over TLS on a remote Docker Engine, which runs on another cluster's node.

This machine has no route to the network of its containers, as with Docker Desktop.
"""

import os
import subprocess
import sys
import time
import uuid
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

import docker
import pytest

from provision.machines.baked_image import BASE
from provision.machines.docker.publishing import choices
from tests.integration.cluster.conftest import CommandLine
from tests.integration.command_line import provision
from tests.software import OPTIONS

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.timeout(1200),
]


@dataclass(frozen=True)
class Remote(CommandLine):
    """A cluster on a remote Engine.

    Parameters:
        engine: environment variables that point `docker` at that Engine.
        host: the cluster whose node runs that Engine.
    """

    engine: Mapping[str, str]
    host: CommandLine

    def docker(self, *arguments: str) -> str:
        """Run `docker` on the remote Engine and return its output."""
        command = ["docker", *arguments]
        environment = {**os.environ, **self.engine}
        return subprocess.run(
            command, env=environment, check=True, capture_output=True, text=True, timeout=120
        ).stdout

    def shell(self, script: str) -> str:
        """Run a shell script in which `$P` is the provision command, and return its output."""
        result = subprocess.run(
            ["bash", "-euc", f'p() {{ "$0" -m provision "$@"; }}\n{script}', sys.executable],
            cwd=self.folder,
            env={**os.environ, "P": f"p --cluster {self.cluster}"},
            capture_output=True,
            text=True,
            timeout=300,
        )
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout


@pytest.fixture(scope="module")
def remote(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Remote]:
    """Create and bootstrap two nodes on the Engine of another cluster's node."""
    folder, name = tmp_path_factory.mktemp("workspace"), f"t{uuid.uuid4().hex[:6]}"
    host = CommandLine(folder, f"{name}-engine")
    try:
        host.run("up", "--nodes", "1", "--memory", "3072", "--driver", "docker")
        # Copying the image takes less time than creating it on the other Engine.
        image = docker.from_env().containers.get(host.node(1)).image
        assert image is not None
        host.run("image", "push", image.tags[0], image.labels[BASE])
        engine = {
            "DOCKER_HOST": host.run("machine", "url", "1").stdout.strip(),
            "DOCKER_TLS_VERIFY": "1",
            "DOCKER_CERT_PATH": str(host.state / "tls"),
        }
        cluster = Remote(folder, name, engine, host)
        size = ("--nodes", "2", "--managers", "1", "--cpus", "1", "--memory", "1024")
        provision("--cluster", name, "up", *size, folder=folder, env=engine)
        cluster.run("bootstrap")
        yield cluster
    finally:
        if host.state.exists():
            host.run("down", "--yes", expect=None)


def test_a_cluster_on_a_remote_engine_passes_all_checks(remote: Remote) -> None:
    failed = {name: message for name, message in remote.verify().items() if message}
    assert not failed
    assert remote.wait_until_healthy()["healthy"]


def test_every_command_reaches_a_node_through_its_published_ports(remote: Remote) -> None:
    node, host = remote.node(2), remote.engine["DOCKER_HOST"].split("/")[-1].split(":")[0]
    assert remote.on(2, "hostname").strip() == node
    assert remote.run("machine", "ip", "2").stdout.strip() == host
    script = (
        'eval "$($P env 2)"; docker info -f "{{.Name}}"; $P machine active; $P machine status 1'
    )
    assert remote.shell(script).split() == [node, node, "Running"]
    script = (
        'eval "$($P consul env)"; curl -sSf --cacert "$CONSUL_CACERT" --cert "$CONSUL_CLIENT_CERT" '
        '--key "$CONSUL_CLIENT_KEY" "$CONSUL_HTTP_ADDR/v1/status/leader"'
    )
    assert ":8300" in remote.shell(script)
    (remote.folder / "file").write_text("content\n")
    remote.run("machine", "scp", "file", f"{node}:/root/file")
    remote.run("machine", "scp", f"{node}:/root/file", f"{remote.node(1)}:/root/file")
    assert remote.on(1, "cat /root/file") == "content\n"


def test_a_node_keeps_its_ports_when_it_restarts(remote: Remote) -> None:
    url = remote.run("machine", "url", "2").stdout
    remote.docker("kill", remote.node(2))
    assert remote.run("machine", "status", "2").stdout.strip() == "Stopped"
    remote.run("machine", "start", "2")
    assert remote.run("machine", "url", "2").stdout == url
    assert remote.on(2, "hostname").strip() == remote.node(2)


def test_up_continues_after_its_engine_stopped(remote: Remote) -> None:
    name = f"{remote.cluster}-late"
    second_cluster = Remote(remote.folder, name, remote.engine, remote.host)
    command = ["-v", "up", "--nodes", "2", "--managers", "1", "--cpus", "1", "--memory", "512"]
    with subprocess.Popen(
        [sys.executable, "-m", "provision", "--cluster", name, *command, *OPTIONS],
        cwd=remote.folder,
        env={**os.environ, **remote.engine, "NO_COLOR": "1", "PYTHONUNBUFFERED": "1"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ) as process:
        assert process.stdout is not None
        while "creating" not in (line := process.stdout.readline()):
            assert line, "no machine was created"
        remote.host.on(1, "systemctl stop docker.socket docker")
        output = process.stdout.read()
    assert process.returncode == 1, output
    assert output.count("error: ") == 1
    assert "error: the driver 'docker' stopped working: " in output
    assert "does not answer" in output
    assert "hint: start this Engine" in output
    remote.host.on(1, "systemctl start docker")
    provision("--cluster", name, *command, folder=remote.folder, env=remote.engine)
    assert second_cluster.on(2, "docker version --format '{{.Server.Os}}'").strip() == "linux"
    second_cluster.run("down", "--yes")
    remote.run("up")  # The Engine's restart stopped this cluster's machines, too.


def test_nodes_on_an_engine_in_a_vm_are_reached_on_the_loopback_interface(remote: Remote) -> None:
    """OpenSSH forwards the Engine's socket and ports, as Docker Desktop does for its VM."""
    name = f"{remote.cluster}-vm"
    ports = [port for _, port in next(choices("127.0.0.1", f"{name}-node-1")).values()]
    socket = remote.folder / "docker.sock"
    forward = ["ssh", "-F", str(remote.host.state / "ssh_config"), "-N"]
    forward += ["-o", "ExitOnForwardFailure=yes", "-L", f"{socket}:/var/run/docker.sock"]
    for port in ports:
        forward += ["-L", f"127.0.0.1:{port}:127.0.0.1:{port}"]
    with subprocess.Popen([*forward, remote.host.node(1)]) as forwarder:
        try:
            while not socket.exists():
                assert forwarder.poll() is None
                time.sleep(0.1)
            up_arguments = (
                "--cluster",
                name,
                "up",
                "--nodes",
                "1",
                "--cpus",
                "1",
                "--memory",
                "512",
            )
            engine = {"DOCKER_HOST": f"unix://{socket}"}
            provision(*up_arguments, folder=remote.folder, env=engine)
            cluster = CommandLine(remote.folder, name)
            assert (
                cluster.run("machine", "url", "1").stdout.strip() == f"tcp://127.0.0.1:{ports[1]}"
            )
            assert cluster.run("machine", "version", "1").stdout.strip()
            assert cluster.on(1, "hostname").strip() == cluster.node(1)
            published = remote.docker("port", cluster.node(1)).split()
            assert f"127.0.0.1:{ports[0]}" in published
            assert not [address for address in published if address.startswith(("0.0.0.0", "[::]"))]
            cluster.run("down", "--yes")
        finally:
            forwarder.kill()


def test_down_removes_everything_from_the_remote_engine(remote: Remote) -> None:
    remote.run("down", "--yes")
    label = f"label=provision.cluster={remote.cluster}"
    for kind in ("container", "volume", "network"):
        listing = [kind, "ls", "-q", "--filter", label]
        assert remote.docker(*listing, *(["-a"] if kind == "container" else [])) == ""
