"""Planners judge by what real containers mount and hold open."""

import json

import pytest

from tests.integration.cluster.existing.servers import created_cluster
from tests.waiting import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(900)]

VOLUME = "/var/lib/docker/volumes/legacy/_data"
DISK = "/run/media/me/disk"


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with created_cluster(tmp_path_factory.mktemp("mounts"), "--nodes", "2", "--no-consul") as lab:
        files = ("--deb", "busybox-static", "--link", "/bin/sh:/bin/busybox")
        lab.run("image", "pack", "bb:1", "-o", "bb.tar", *files, "--entrypoint", "/bin/sh")
        lab.run("image", "push", "bb.tar")
        yield lab


def compose(lab, file, name, script, *volumes):
    service = {
        "image": "bb:1",
        "command": ["-c", f"{script}; exec busybox sleep 9999"],
        "user": "999",
        "stop_grace_period": "1s",
        "volumes": volumes,
    }
    (lab.folder / file).write_text(json.dumps({"services": {name: service}}))
    return "deploy", "stack", "-c", file


def test_only_the_open_files_of_a_database_make_a_second_service_its_new_name(lab):
    def deploy(name, script, expect=0):
        command = compose(lab, f"{name}.yml", name, script, "/srv/shared:/data")
        return lab.run(*command, "open", expect=expect)

    lab.on(2, "sudo install -d -o 999 /srv/shared")
    appends, opens = "exec 3>>/data/access.log", "exec 3<>/data/table"
    deploy("web", appends)
    assert "beside service open_web" in deploy("second", appends, expect=2).stderr
    lab.run("deploy", "rm", "--yes", "open")
    deploy("db", opens)
    deploy("next", opens)
    services = lab.on(1, "sudo docker service ls --format '{{.Name}} {{.Replicas}}'")
    assert services.splitlines() == ["open_next 1/1"]
    lab.run("deploy", "rm", "--yes", "open")


def test_the_volume_of_an_image_is_renewed_only_while_no_task_has_written_to_it(lab):
    build = "FROM bb:1\\nRUN busybox mkdir /app && echo one >/app/page\\nVOLUME /app"
    lab.on(1, f"printf '{build}' | sudo docker build -q -t filled:1 -")
    lab.run("image", "push", "filled:1")

    def deploy(version, expect=0):
        command = ["-c", f"exec busybox sleep {version}d"]
        service = {"image": "filled:1", "command": command, "stop_grace_period": "1s"}
        (lab.folder / "filled.yml").write_text(json.dumps({"services": {"app": service}}))
        return lab.run("deploy", "stack", "-c", "filled.yml", "filled", expect=expect)

    deploy(1)
    deploy(2)
    lab.run("deploy", "exec", "filled_app", "sh", "-c", "echo two >/app/page")
    assert "has in /app are lost" in deploy(3, expect=2).stderr
    lab.run("deploy", "rm", "--yes", "--delete-volumes", "filled")


def test_a_task_that_needs_over_a_minute_to_stop_never_meets_its_successor(lab):
    def deploy(version):
        stop = "busybox sleep 70; echo stop >>/data/log; exit"
        script = f"echo start >>/data/log; trap '{stop}' TERM; busybox sleep {version}d & wait"
        service = {"image": "bb:1", "command": ["-c", script], "volumes": ["log:/data"]}
        service["stop_grace_period"] = "2m" if version == 1 else "1s"
        document = {"services": {"db": service}, "volumes": {"log": {}}}
        (lab.folder / "slow.yml").write_text(json.dumps(document))
        lab.run("deploy", "stack", "-c", "slow.yml", "slow")

    deploy(1)
    deploy(2)
    log = lab.run("deploy", "exec", "slow_db", "sh", "-c", "busybox cat /data/log").stdout
    assert log.split() == ["start", "stop", "start"]
    lab.run("deploy", "rm", "--yes", "slow")


def test_data_below_system_folders_has_a_home_and_outlasts_its_node(lab):
    lab.on(2, f"sudo docker volume create legacy && sudo mkdir -p {DISK} /srv/disk")
    lab.on(2, f"sudo mount --bind /srv/disk {DISK} && echo row | sudo tee {VOLUME}/a {DISK}/a")
    for name, path in (("disk", DISK), ("volume", VOLUME)):
        ended = lab.run(*compose(lab, "db.yml", "db", "true", f"{path}:/data"), name)
        assert f"{name}_db has its home on {lab.cluster}-node-2" in ended.stdout + ended.stderr
    lab.run("deploy", "rm", "--yes", "disk")
    lab.run("node", "replace", "2", "--yes")
    read = ("deploy", "exec", "volume_db", "sh", "-c", "busybox cat /data/a")
    eventually(lambda: lab.run(*read, expect=None).stdout == "row\n")
