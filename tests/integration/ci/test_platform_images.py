"""Run scenarios on the real images of their platforms."""

import secrets
import signal
import subprocess
from pathlib import Path

import docker
import pytest

from provision.machines.docker.guests import GUEST_OF
from tests import platform_images
from tests.compat import ansible_venv
from tests.differential.scenarios import CONTAINERS, START_CRON, on_platforms, platform, play
from tests.integration.ci.test_throwaway import PROVISION, cluster_in, leftovers, provision
from tests.integration.online.registry import BASE, registry
from tests.waiting import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(600)]

TEST = ("test", "molecule/default")
BARE = platform_images.name("bare")
PING = {"ping": {}}


@pytest.fixture(autouse=True)
def client(tmp_path, monkeypatch):
    """Yield a Docker client, and check that the test leaves nothing behind."""
    platform_images.build()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path / "state"))
    yield (client := docker.from_env())
    own = {"label": f"provision.workspace={tmp_path / 'state'}"}
    remaining = client.containers.list(all=True, filters=own) + client.networks.list(filters=own)
    for folder in tmp_path.glob("state/clusters/*/"):
        provision("--cluster", folder.name, "down", "--yes")
    assert not remaining


def write(platforms, *tasks, **files):
    on_platforms(0, platforms, *tasks, **files).write(Path())


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("no sudo", "sudo is not installed"),
        ("init scripts", "used the real image"),
        ("no init", "/sbin/init"),
        ("settings", f"used the real image {BARE}"),
        ("a Dockerfile replaces the default build", "used the real image"),
    ],
)
def test_a_container_has_only_what_its_image_and_settings_give_it(name, text, tmp_path):
    result = CONTAINERS[name].run(tmp_path)
    assert result.returncode == CONTAINERS[name].code, result.stdout
    assert text in result.stdout


@pytest.mark.parametrize(
    "runner", ["provision", pytest.param("ansible-playbook", marks=pytest.mark.long)]
)
def test_an_image_with_systemd_runs_beside_a_stand_in(runner, monkeypatch):
    monkeypatch.setenv("PATH", str(ansible_venv.program("ansible").parent), prepend=":")
    write(
        [
            platform("ubuntu", "systemd", command="", privileged=True),
            platform("other", "debian"),
            platform("rocky", "rocky"),
        ],
        START_CRON | {"when": "inventory_hostname == 'ubuntu'", "become": True},
        {"shell": "ping -c1 ubuntu && ping -c1 other"},
        molecule={"verifier": {"name": "testinfra"}},
        **{"tests/test_a.py": "def test_a(host): assert host.file('/run/systemd/system').exists"},
    )
    output = provision(*TEST, "--runner", runner, "--limit=!rocky")
    real, missing = map(platform_images.name, ("systemd", "debian"))
    assert f"2 checks on other, ubuntu; used the real image {real}; Debian 12" in output
    assert f"was a stand-in for {missing}; not tested: rocky" in output
    assert not leftovers(cluster_in(output))


def test_the_last_line_names_a_platform_without_checks():
    write([platform("one"), platform("two")], PING, verify=play(PING, hosts="one"))
    assert "no check ran on two" in provision(*TEST)


def test_a_kept_container_can_be_entered_and_tested_again():
    write([platform("one")], {"command": "ls /repaired"})
    output = provision(*TEST, "--keep-on-failure", expect=2)
    kept = cluster_in(output)
    assert "ssh one" in output
    provision("--cluster", kept, "ssh", "1", "touch /repaired; exit 7", expect=7)
    assert f"{BARE}; {kept} may have results of earlier runs" in provision(*TEST, "--on", kept)
    assert kept in provision("ls")
    file = Path("molecule/default/molecule.yml")
    file.write_text(file.read_text().replace("/bare", "/systemd"))
    assert f"platform one runs {BARE}, not" in provision(*TEST, "--on", kept, expect=2)
    assert "one | " in provision("--cluster", kept, "run", "all", "-a", "ls /repaired")
    assert "has only the containers" in provision("--cluster", kept, "status", expect=2)
    provision("--cluster", kept, "down", "--forget", "--yes", expect=2)
    assert "(1 container)" in provision("--cluster", kept, "down", "--yes")


def test_the_containers_volumes_and_networks_of_others_stay(client, request):
    name = f"own-{secrets.token_hex(4)}"
    labels = {GUEST_OF: name, "provision.workspace": "/another"}
    objects = [
        client.containers.create(BARE, name=name),
        client.containers.create(BARE, name=f"{name}_{name}", labels=labels),
        client.volumes.create(name),
        client.networks.create(name),
    ]
    for item in objects:
        request.addfinalizer(item.remove)
    write([platform(name, volumes=[f"{name}:/srv"], networks=[{"name": name}])], PING)
    provision(*TEST)
    assert "is taken by a container" in provision(*TEST, "--on", name, expect=2)
    provision("--cluster", name, "down", "--yes")
    for item in objects:
        item.reload()  # This raises NotFound for one that was removed.


@pytest.mark.parametrize(
    "number", [pytest.param(signal.SIGINT, marks=pytest.mark.long), signal.SIGKILL]
)
def test_the_containers_of_an_interrupted_test_are_removed(number):
    task = {"shell": "test -e /srv/began || { touch /srv/began; sleep 500; }"}
    write([platform(volumes=["./:/srv"], networks=[{"name": "provision-tests"}])], task)
    with subprocess.Popen([*PROVISION, *TEST]) as process:
        eventually(Path("molecule/default/began").exists)
        process.send_signal(number)
    assert process.returncode
    if number == signal.SIGKILL:
        assert "of a killed test" in provision(*TEST)


@pytest.mark.long
def test_a_release_replaces_an_image_that_the_engine_has():
    write([platform()], {"command": "sudo true"})
    assert f"was a stand-in for {BARE}" in provision(*TEST, "--release", "12")


@pytest.mark.long
def test_files_are_synchronized_and_a_newer_python_is_found():
    built = CONTAINERS["the default build adds sudo"].files["molecule"]["platforms"]
    write(
        built,
        {"raw": "ln -sf /bin/false /usr/bin/python3"},
        {"synchronize": {"src": "converge.yml", "dest": "/tmp/a"}, "remote_user": "provision"},
        {"shell": "test $(stat -c %U /tmp/a) = provision"},
    )
    assert "used the real image" in provision(*TEST)


@pytest.mark.long
def test_only_missing_images_are_pulled_and_failures_share_one_note(client, monkeypatch, request):
    with registry() as (address, _):
        image = f"{address}/{BASE}"
        write(
            [
                platform("one", image=image),
                platform("rocky", image=f"{address}/rocky"),
                platform("ubuntu", "ubuntu"),
            ],
            {"raw": "! command -v python3"},
        )
        assert "pulls are forbidden" in provision(*TEST, expect=2)
        monkeypatch.delenv("PROVISION_PULL")
        output = provision(*TEST, "--limit=one")
        request.addfinalizer(client.images.get(image).remove)
        request.addfinalizer(lambda: client.images.remove(image))
        assert output.count("the pull failed") == 1
        assert f"used the real image {image}; not tested: rocky, ubuntu" in output
        client.images.get(BARE).tag(image)
        assert "pulling" not in provision(*TEST, "--limit=one", expect=2)


@pytest.mark.long
def test_a_read_only_volume_for_cgroups_stays_read_only():
    write(
        [platform(privileged=True, volumes=["./:/sys/fs/cgroup:ro"])],
        {"shell": "cd /sys/fs/cgroup && test -e converge.yml && ! touch converge.yml"},
    )
    assert "used the real image" in provision(*TEST)


@pytest.mark.long
def test_a_failed_build_fails_the_test_with_its_output():
    dockerfile = "FROM {{ item.image }}\nRUN ls /missing\n"
    write([platform(pre_build_image=False)], PING, **{"Dockerfile.j2": dockerfile})
    assert "cannot access '/missing'" in provision(*TEST, expect=1)
