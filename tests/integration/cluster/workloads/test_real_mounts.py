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


def test_only_the_open_files_of_a_database_keep_a_second_service_out(lab):
    lab.on(2, "sudo install -d -o 999 /srv/shared")
    mount = "/srv/shared:/data"
    lab.run(*compose(lab, "web.yml", "web", "exec 3>>/data/access.log", mount), "open")
    lab.run(*compose(lab, "db.yml", "db", "exec 3<>/data/table", mount), "open")
    ended = lab.run(*compose(lab, "next.yml", "next", "true", mount), "open", expect=None)
    assert "open_db has files open there, such as /data/table" in ended.stderr
    services = lab.on(1, "sudo docker service ls --format '{{.Name}} {{.Replicas}}'")
    assert services.splitlines() == ["open_db 1/1", "open_web 1/1"]
    lab.run("deploy", "rm", "--yes", "open")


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
