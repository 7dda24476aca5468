"""This version takes over a cluster from an earlier release."""

import json
import os
import secrets
import subprocess
import sys
from collections.abc import Iterator
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

import docker
import pytest

from provision.cluster.commands.bake import bake
from provision.cluster.survey.software import Software
from provision.cluster.swarm import backup
from provision.machines import baked_image, state
from provision.machines.docker.engine import Engine
from provision.machines.store import ClusterStore
from tests import forked
from tests.data_keepers import IMPORT_IMAGE, create_writer, lines_written, volume_file
from tests.integration.cluster.conftest import CommandLine
from tests.integration.command_line import provision
from tests.integration.conftest import image_with_docker
from tests.progress import NOT_RUN
from tests.stored import recordings
from tests.stored.recordings import DATA, KEY, SECRET, STACK, STORE_DATA, VALUE, VERSIONS
from tests.waiting import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(900)]

CHECKOUT = Path(__file__).parents[3]
PACKAGES = {"consul_source": "distribution", "docker_source": "distribution"}
SOURCES = ("-e", json.dumps(PACKAGES))


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[CommandLine]:
    lab = CommandLine(tmp_path, f"u{secrets.token_hex(3)}")
    (tmp_path / ".provision").mkdir(mode=0o700)
    try:
        yield lab
    finally:
        lab.run("down", "--yes", expect=None)


class Release:
    """An earlier release from the history of this clone, which runs with this Python."""

    def __init__(self, archive: bytes, lab: CommandLine) -> None:
        self.lab = lab
        self.source = lab.folder / "release"
        self.source.mkdir()
        subprocess.run(["tar", "-x", "-C", self.source], input=archive, check=True)

    def start(self, *arguments: str) -> subprocess.Popen[str]:
        return subprocess.Popen(
            [sys.executable, "-um", "provision", "--cluster", self.lab.cluster, *arguments],
            cwd=self.lab.folder,
            env={**os.environ, "PYTHONPATH": str(self.source)},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def run(self, *arguments: str, fails: bool = False, kill_at: str = "") -> str:
        output = ""
        with self.start(*arguments) as process:
            for line in process.stdout:
                output += line
                if kill_at and kill_at in line:
                    process.kill()
                    return output
        assert not kill_at, output
        assert bool(process.returncode) == fails, output
        return output


def from_history(commit: str, lab: CommandLine) -> Release | None:
    result = subprocess.run(["git", "archive", commit], cwd=CHECKOUT, capture_output=True)
    return None if result.returncode else Release(result.stdout, lab)


def read(lab: CommandLine, names: tuple[str, ...]) -> list[str]:
    return [(lab.state / name).read_text() for name in names]


def identity(lab: CommandLine) -> tuple[list[str], dict[str, str]]:
    store = ClusterStore(lab.folder / ".provision", lab.cluster)
    return read(lab, ("id", "id_ed25519")), store.read_secrets()


def node_image() -> str:
    """Return an image with Debian's packages, as in the recordings. Prefer the shared one."""
    image = image_with_docker()
    software = Software.parse(baked_image.contents(Engine({}), image) or "")
    if software.consul.source == software.docker.source == "distribution":
        return image
    return bake("bookworm", PACKAGES).image


def assert_works_with_its_data(lab: CommandLine) -> None:
    assert lab.run("consul", "kv", "get", KEY).stdout.strip() == VALUE
    assert lab.on(1, "docker secret ls --format '{{.Name}}'").split() == [SECRET]
    assert not any(lab.verify().values())
    assert json.loads((lab.state / "state.json").read_text())["version"] == state.VERSION


def upgrade_running_cluster(release: Release, lab: CommandLine) -> None:
    def instances() -> tuple[str, ...]:
        container = docker.from_env().containers.get(lab.node(1))
        swarm = lab.on(1, "docker info --format '{{.Swarm.Cluster.ID}} {{.Swarm.NodeID}}'")
        consul = lab.on(1, "pidof consul")
        return str(container.id), container.attrs["State"]["StartedAt"], swarm, consul

    assert "0.1.0" in release.run("--version")
    # The image already has the packages, so the release only configures them.
    size = ("--nodes", "1", "--cpus", "1", "--memory", "1024")
    release.run("up", "--driver", "docker", "--image", node_image(), *size, *SOURCES)
    release.run("bootstrap")
    release.run("consul", "kv", "put", KEY, VALUE)
    lab.on(1, STORE_DATA)
    keys = ("known_hosts", "tls/ca-key.pem", "tls/key.pem", "consul/ca-key.pem")
    before = identity(lab), read(lab, keys), instances()
    old_state = read(lab, ("state.json",))

    lab.wait_until_healthy()
    assert read(lab, ("state.json",)) == old_state
    lab.run("up", *SOURCES)
    lab.run("bootstrap")
    assert_works_with_its_data(lab)
    assert (identity(lab), read(lab, keys), instances()) == before

    assert "written by a later version" in release.run("status", fails=True)
    assert read(lab, ("backups/format-1/state.json",)) == old_state
    (lab.state / "state.json").write_text(*old_state)
    assert release.run("ssh", lab.node(1), "hostname").strip() == lab.node(1)


def rebuild_recorded_cluster(release: str, lab: CommandLine) -> None:
    """Create the machine of a recorded state again, and restore the release's backups to it."""
    image = json.loads(recordings.files(release, "docker")["state.json"])["shape"]["image"]
    replacements = {
        image: node_image(),
        recordings.NETWORK: f"10.213.{100 + secrets.randbelow(150)}.",
    }
    root = lab.folder / ".provision"
    recordings.unpack(release, "docker", root, name=lab.cluster, replacements=replacements)
    before = identity(lab)
    lab.run("up", *SOURCES)
    lab.run("bootstrap", "consul")
    restore = partial(
        provision, folder=lab.folder, env={"PROVISION_PASSPHRASE": recordings.PASSPHRASE}
    )
    consul, swarm = (str(DATA / release / name) for name in ("consul.snap", "swarm.tar.gz"))
    restore("--cluster", lab.cluster, "consul", "restore", "--yes", consul)
    about = backup.describe(recordings.backup_content(release, "swarm.tar.gz"))
    if datetime.fromisoformat(about.expires) > datetime.now(UTC):
        restore("--cluster", lab.cluster, "swarm", "restore", "--yes", swarm)
    else:  # Docker cannot start a manager whose certificate has expired.
        lab.run("bootstrap", "swarm")
        lab.on(1, STORE_DATA)
    lab.run("bootstrap")
    assert_works_with_its_data(lab)
    assert identity(lab) == before


def test_a_running_cluster_of_format_1_is_upgraded(lab: CommandLine) -> None:
    if release := from_history(recordings.FORMAT_1, lab):
        upgrade_running_cluster(release, lab)
    else:
        rebuild_recorded_cluster(recordings.FORMAT_1, lab)


def test_a_replacement_of_format_1_is_finished(lab: CommandLine) -> None:
    if not (release := from_history("6a04bd9d", lab)):  # This is release 0.5.0.
        pytest.skip(f"{NOT_RUN}: this clone lacks the history")
    manager, worker = partial(lab.on, 1), partial(lab.on, 2)
    release.run("up", "--driver", "docker", "--image", node_image(), "--nodes", "2", *SOURCES)
    release.run("bootstrap", "swarm")
    release.run("run", "all", "-m", "shell", "-a", IMPORT_IMAGE)
    create_writer(manager, "db", "--constraint", "node.role==worker")
    eventually(lambda: lines_written(worker, "db"), "db writes")
    worker("echo precious > /var/lib/docker/volumes/db_data/_data/note")
    release.run("cluster", "home", "db", "--node", "2")
    homes = lab.run("cluster", "home", "--json").stdout

    release.run("node", "replace", "2", "--yes", kill_at=": destroyed")
    saved = {file.name for file in (lab.state / "replacing" / lab.node(2)).iterdir()}
    assert saved >= {"volume-db_data.tar", "homes.tar"}
    lab.run("node", "replace", "2", "--yes")

    assert volume_file(worker, "db_data", "note").strip() == "precious"
    lines = lines_written(worker, "db")
    eventually(lambda: lines_written(worker, "db") > lines, "db appends more lines")
    assert lab.run("cluster", "home", "--json").stdout == homes
    assert not list(lab.state.glob("replacing/*"))
    lab.wait_until_healthy()


def test_a_cluster_of_format_1_is_rebuilt_from_its_state_and_backups(lab: CommandLine) -> None:
    rebuild_recorded_cluster(recordings.FORMAT_1_EARLY, lab)


@pytest.mark.parametrize("release", recordings.WITH_BACKUP)
def test_a_cluster_backup_comes_back_with_its_homes_and_releases(
    release: str, lab: CommandLine, monkeypatch: pytest.MonkeyPatch
) -> None:
    def words(*paths: str) -> list[str]:
        return lab.run("deploy", "exec", f"{STACK}_db", "cat", *paths).stdout.split()

    monkeypatch.setenv("RESTIC_REPOSITORY", str(recordings.unpack_backup(release, lab.folder)))
    monkeypatch.setenv("RESTIC_PASSWORD", recordings.PASSPHRASE)
    monkeypatch.setenv("RESTIC_CACHE_DIR", str(lab.folder / "cache"))
    # The backup names a node image that only the recording machine had.
    lab.run("up", "--driver", "docker", "--nodes", "1", *SOURCES)
    (entry,) = json.loads(lab.run("cluster", "backups", "--json").stdout)
    lab.run("cluster", "restore", "--yes", "--start-services", "--backup", entry["id"])
    first, second = VERSIONS
    assert lab.run("consul", "kv", "get", KEY).stdout.strip() == VALUE
    assert words("/page", "/run/secrets/password") == [second, second]
    (home,) = json.loads(lab.run("cluster", "home", "--json").stdout)
    assert (home["service"], home["node"]) == (f"{STACK}_db", lab.node(1))

    lab.run("deploy", "rollback", STACK)
    assert words("/page", "/run/secrets/password") == [first, first]
    for log in (words("/rows/log"), words("/files/log")):
        assert (*log[:2], log[-1]) == (first, second, first)
    if release != "0.5.0":
        metrics = lab.run("deploy", "exec", f"{STACK}_agent", "cat", "/metrics/log").stdout.split()
        for log in (words("/anonymous/log"), words("/state/log"), metrics):
            assert (*log[:2], log[-1]) == (first, second, first)
        assert volume_file(partial(lab.on, 1), recordings.UNUSED, "note").strip() == VALUE
    assert json.loads(lab.run("cluster", "home", "--json").stdout) == [home]
    lab.wait_until_healthy()


def test_up_in_a_fresh_folder_links_to_the_ssh_config_and_the_inventory(tmp_path: Path) -> None:
    name = f"u{secrets.token_hex(3)}"
    lab = CommandLine(tmp_path, name)

    def run(*arguments: str) -> str:
        command = ("--cluster", name, *arguments)
        result = forked.run(command, cwd=tmp_path, env=dict(os.environ), timeout=600)
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout

    try:
        run("up", "--driver", "docker", "--nodes", "1", "--cpus", "1", "--no-install")
        assert (lab.state / "ssh_config").is_symlink()
        assert lab.on(1, "hostname").strip() == lab.node(1)
        inventory = f".provision/clusters/{name}/inventory.yml"
        assert lab.node(1) in run("run", "all", "-i", inventory, "-m", "ping")
    finally:
        run("down", "--yes")
    assert not list(tmp_path.iterdir())
