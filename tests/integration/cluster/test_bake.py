"""Test that `up` installs Docker and Consul once and creates every node from the result."""

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest

from provision.cluster.commands.bake import Baked, bake, baked_software
from provision.cluster.commands.down import down
from provision.cluster.steps.playbooks import PlaybookFailed
from provision.cluster.survey.software import survey
from provision.cluster.up import Up, up
from provision.errors import UsageError
from provision.machines import baked_image
from provision.machines.docker.boot import execute
from provision.machines.docker.engine import Engine
from provision.machines.docker.labels import CLUSTER
from provision.machines.driver import MachineSpec
from provision.report.command_output import CommandOutput
from provision.report.narration import Line
from provision.runner.events import Event, HostFinished, Status, TaskStarted
from provision.transport.pool import SessionPool
from tests.integration.http_proxy import http_proxy
from tests.software import DEBIAN

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(600)]

PASSWORD = "password-of-test-bake"
VARIABLES = {
    **DEBIAN,
    # This value selects an image that no other module uses.
    "docker_supported_architectures": ["x86_64", "aarch64", "armv7l", "test-bake"],
    "docker_environment": {"TOKEN": PASSWORD},
}
INSTALLING = "installing Docker and Consul once, on a temporary node"


@dataclass
class Run:
    """One run of `up`, with its output and task results."""

    workspace: Path
    name: str
    lines: list[str] = field(default_factory=list)
    failed: list[str] = field(default_factory=list)
    changed: set[str] = field(default_factory=set)
    result: Up | None = None
    titles: dict[int, str] = field(default_factory=dict)

    def start(self, **variables: object) -> Run:
        output = CommandOutput(verbosity=1, subscribers=[self.watch])
        output.show_on(self)
        self.result = up(
            self.workspace,
            self.name,
            {"nodes": 1, "cpus": 1, "memory": 1024},
            driver="docker",
            output=output,
            variables={**VARIABLES, **variables},
        )
        return self

    def write(self, lines: list[Line]) -> None:
        self.lines += [line.text for line in lines]

    def close(self) -> None:
        """Do nothing, so that the tests can still read the lines."""

    def watch(self, event: Event) -> None:
        if isinstance(event, TaskStarted):
            self.titles[event.task_id] = event.path
        elif isinstance(event, HostFinished) and event.host.startswith(self.name):
            if event.status is Status.CHANGED:
                self.changed.add(self.titles[event.task_id])
        elif isinstance(event, HostFinished) and event.status is Status.FAILED:
            self.failed.append(self.titles[event.task_id])

    @property
    def node(self) -> str:
        assert self.result is not None
        return self.result.cluster.nodes[0].name


@pytest.fixture(scope="module")
def engine() -> Engine:
    engine = Engine()
    assert engine.problem() is None  # this imports the SDK, which is not safe in threads
    return engine


@pytest.fixture(scope="module")
def proxy() -> Iterator[list[str]]:
    """Configure a proxy with a password in this machine's environment, and record its requests."""
    with (
        http_proxy("me", PASSWORD) as (url, requests),
        pytest.MonkeyPatch.context() as environment,
    ):
        environment.setenv("HTTP_PROXY", url)
        environment.setenv("https_proxy", url)
        environment.setenv("NO_PROXY", "direct.example.com")
        yield requests


@pytest.fixture(scope="module")
def runs(
    tmp_path_factory: pytest.TempPathFactory, engine: Engine, proxy: list[str]
) -> Iterator[list[Run]]:
    """Kill `up` while it installs, then create two clusters from one image at the same time."""
    workspace = tmp_path_factory.mktemp("workspace")
    runs = [Run(workspace, "test-bake-a"), Run(workspace, "test-bake-b")]
    try:
        _kill_while_installing(workspace, runs[0].name)
        with ThreadPoolExecutor(2) as pool:
            yield list(pool.map(Run.start, runs))
        image = _image(engine, runs[0])
    finally:
        for run in runs:
            down(workspace, run.name)
    baked_image.remove(engine, [image])


@pytest.fixture(scope="module")
def image(engine: Engine, runs: list[Run]) -> str:
    return _image(engine, runs[0])


def _image(engine: Engine, run: Run) -> str:
    """Return the image from which a node was created."""
    return str(engine.client.containers.get(run.node).attrs["Config"]["Image"])


def _kill_while_installing(workspace: Path, name: str) -> None:
    command = [sys.executable, "-m", "provision", "--cluster", name, "up", "--nodes", "1"]
    with subprocess.Popen(
        [*command, "--driver", "docker", "-v", "-e", json.dumps(VARIABLES)],
        env={**os.environ, "PROVISION_DIR": str(workspace)},
        stdout=subprocess.PIPE,
        text=True,
    ) as process:
        assert process.stdout is not None
        assert any("docker : Install the packages" in line for line in process.stdout)
        process.kill()


def test_clusters_with_the_same_settings_install_once(
    engine: Engine, runs: list[Run], image: str
) -> None:
    assert [line for run in runs for line in run.lines].count(INSTALLING) == 1
    assert _image(engine, runs[1]) == image
    temporary = f"bake-{image.removesuffix('-fallback').rpartition('-')[2]}"
    assert engine.client.containers.list(all=True, filters={"name": temporary}) == []


def test_nodes_from_the_image_need_only_configuration(runs: list[Run]) -> None:
    for run in runs:
        assert run.changed == {
            "docker : Configure Docker",
            "docker : Start Docker",
        }
        # The declared shape contains the requested image, not the baked one.
        assert run.result is not None and run.result.cluster.shape.image is None


def test_the_image_tells_what_a_survey_of_its_nodes_finds(runs: list[Run], image: str) -> None:
    cluster = runs[0].result.cluster
    with SessionPool() as sessions:
        found = survey(cluster.view(sessions), cluster.nodes)
    assert all(software.consul.version and software.docker.version for software in found.values())
    spec = MachineSpec(runs[0].node, 1, 1, 1024, image=image)
    assert len(found) == 1
    assert baked_software(cluster, [spec]) == found
    # A killed command has created the container, and the next one wants other software.
    assert baked_software(cluster, [replace(spec, image=f"{image}-other")]) == {}


def test_a_ci_job_finds_the_images_that_an_earlier_one_has_saved(
    engine: Engine, image: str, tmp_path: Path
) -> None:
    script, file = Path(__file__).parents[3] / "ci" / "images.sh", tmp_path / "images.tar"
    base = engine.client.images.get(image).labels[baked_image.BASE]
    # The Engine also has the large images of other tests.
    (tmp_path / "docker").write_text(
        f'#!/bin/sh\nif [ "$2" = ls ]; then {shutil.which("docker")} "$@" | '
        f'grep -xF -e {image} -e {base}; else {shutil.which("docker")} "$@"; fi\n'
    )
    (tmp_path / "docker").chmod(0o755)
    environment = {**os.environ, "PATH": f"{tmp_path}:{os.environ['PATH']}"}
    subprocess.run([script, "save", file], env=environment, check=True)
    engine.client.images.remove(image, force=True)  # Its nodes run, so only the name is removed.
    loaded = subprocess.run([script, "load", file], capture_output=True, text=True, check=True)
    file.unlink()
    assert base in loaded.stdout
    assert bake("bookworm", VARIABLES) == Baked(image, is_new=False)


def test_nodes_from_the_image_have_different_identities(engine: Engine, runs: list[Run]) -> None:
    read_identity = (
        "cat /etc/machine-id /etc/ssh/ssh_host_ed25519_key.pub /etc/docker/key.json; hostname"
    )
    identities = [
        set(execute(engine, run.node, ["sh", "-c", read_identity]).split("\n")) for run in runs
    ]
    assert identities[0] & identities[1] <= {"", "root"}
    for run in runs:
        assert execute(engine, run.node, ["cat", "/etc/hostname"]).strip() == run.node


def test_nodes_use_the_proxy_of_this_machine(
    engine: Engine, runs: list[Run], proxy: list[str]
) -> None:
    assert "refused" not in proxy
    assert any("/docker.io_" in request for request in proxy), "apt does not use the proxy"
    for run in runs:
        info = execute(engine, run.node, ["docker", "info"])
        assert "HTTP Proxy: http://xxxxx:xxxxx@" in info
        assert "HTTPS Proxy: http://xxxxx:xxxxx@" in info
        assert run.result is not None
        no_proxy = (
            f"No Proxy: direct.example.com,localhost,127.0.0.1,::1,{run.result.cluster.subnet}"
        )
        assert no_proxy in info
        search = f"grep -rl {PASSWORD} /etc /run /var /home 2>/dev/null; true"
        files = execute(engine, run.node, ["setpriv", "--reuid=65534", "sh", "-c", search])
        assert files == "", "an unprivileged user can read the proxy's password"


def test_the_image_contains_no_identity_secret_or_log_of_a_node(engine: Engine, image: str) -> None:
    script = f"""
        ls /etc/ssh/ssh_host_* /etc/docker/key.json /etc/docker/tls /root/.ssh /root/.docker
        ls /var/lib/docker/* /var/lib/containerd/* /var/lib/consul/* /etc/consul.d/*.hcl
        find /etc/machine-id /var/lib/systemd/random-seed -size +0
        find /var/log /var/lib/apt/lists /var/cache/apt/archives -type f -size +0
        find / -xdev -newermt 2000-01-01 \\( -name '*key.pem' -o -name 'id_*' \\) -path '*root*'
        grep -rlE 'PRIVATE KEY|bake-[0-9a-f]|{PASSWORD}' /etc /root /var/lib /var/tmp /usr/local
    """
    command = ["-c", f"( {script} ) 2>/dev/null; true"]
    # The image's entry point would create an identity.
    files = engine.client.containers.run(image, command, entrypoint="sh", remove=True)
    assert files.decode().split() == []
    config = engine.client.images.get(image).attrs["Config"]
    assert "ssh-" not in str(config["Env"])
    assert {value for key, value in config["Labels"].items() if key == CLUSTER} == {""}


def test_an_image_in_use_is_reused_and_cannot_be_removed(engine: Engine, image: str) -> None:
    baked = bake("bookworm", VARIABLES)
    assert baked == Baked(image, is_new=False)
    with pytest.raises(UsageError, match="is used by machines"):
        baked_image.remove(engine, [image])


def test_a_failed_installation_reports_its_task_and_removes_its_node(
    engine: Engine, tmp_path: Path
) -> None:
    run = Run(tmp_path, "test-bake-c")
    try:
        with pytest.raises(
            PlaybookFailed, match="Check that the role supports the system"
        ) as failed:
            run.start(docker_supported_systems={"Debian": ["1"]})
        assert failed.value.exit_code == 2
        assert run.failed == ["docker : Check that the role supports the system"]
        containers = engine.client.containers.list(all=True, filters={"name": "test-bake-c"})
        assert containers == []
    finally:
        down(tmp_path, run.name)
