"""Keep services with the file systems that have their data."""

import json

import pytest

from tests.integration.cluster.data.shop import notes
from tests.waiting import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(900)]

DISK = "/var/lib/docker/second-disk"
"""A bind mount of this folder stands for a disk, because it is on another file system."""


def rows(shop, service):
    def read():
        return shop(f"deploy exec {service} cat /text/rows", expect=None)

    return eventually(read, "the rows", accept=lambda text: "acknowledged" in text, timeout=90)


def test_a_disk_that_is_missing_after_a_boot_is_named_and_keeps_its_backup(shop):
    shop.on(2, f"mkdir -p /mnt/disk {DISK} && mount --bind {DISK} /mnt/disk")
    on_worker = {"constraints": [f"node.hostname=={shop.node(2)}"]}
    shop.deploy("books", notes("/mnt/disk:/text", placement=on_worker))
    shop("deploy exec books_app sh -c", "echo acknowledged > /text/rows")
    shop("cluster backup")
    (good,) = json.loads(shop("cluster backups --json"))

    shop.on(2, "systemctl stop docker.socket docker; umount /mnt/disk; systemctl start docker")
    eventually(lambda: shop.on(2, "docker ps -qf name=books_app"), "an empty task", timeout=120)
    shop.wait_for_finding("its disk is not mounted on /mnt/disk")
    assert "not mounted" in shop("cluster backup --keep-last 1", expect=1)
    assert good in json.loads(shop("cluster backups --json"))

    shop.on(2, f"mount --bind {DISK} /mnt/disk")
    repair = "docker service update --force --no-resolve-image --detach books_app"
    assert repair in shop.wait_for_finding("does not see its data in /mnt/disk")
    shop(repair)
    rows(shop, "books_app")
    shop("cluster backup --keep-last 1")
    shop("deploy rm books --yes")


def test_docker_starts_only_with_a_recorded_disk_of_fstab(shop):
    disk, mount = f"{DISK}-boot", "'/mnt/boot disk'"
    shop.on(2, f"mkdir -p {mount} {disk} && mount --bind {disk} {mount}")
    on_worker = {"constraints": [f"node.hostname=={shop.node(2)}"]}
    shop.deploy("boot", notes("/mnt/boot disk:/text", placement=on_worker))
    shop("deploy rm boot --yes")

    def boot_with(entry):
        """Return the state of Docker after a start without the disk, with an entry in fstab."""
        return shop.on(
            2,
            f"systemctl stop docker.socket docker; umount {mount}; "
            f"printf %s '{entry}' >/etc/fstab; "
            "systemctl daemon-reload; systemctl start docker; systemctl is-active docker; true",
        ).split()[-1]

    assert boot_with(r"none /mnt/boot\040disk missingfs nofail 0 0") == "inactive"
    assert boot_with("") == "active"
    shop.wait_until_healthy()


def test_a_volume_on_a_device_keeps_its_options_and_its_node(shop):
    layers = {name: f"{DISK}-{name}" for name in ("lowerdir", "upperdir", "workdir")}
    for number in (1, 2):
        shop.on(number, f"mkdir -p {' '.join(layers.values())}")
    options = ",".join(f"{name}={folder}" for name, folder in layers.items())
    volume = {"driver_opts": {"type": "overlay", "device": "overlay", "o": options}}
    shop.deploy("layers", notes("text:/text") | {"volumes": {"text": volume}})
    shop("deploy exec layers_app sh -c", "echo acknowledged > /text/rows")
    (home,) = (n for n in (1, 2) if shop.on(n, f"ls {layers['upperdir']}"))

    assert "it is on a device" in shop("cluster home layers_app --move", expect=2)
    assert "volume layers_text" in shop("cluster backup", expect=1).partition("lacks:")[2]
    shop(f"node drain {home}", expect=None)
    assert not shop.on(3 - home, "docker ps -qf name=layers_app")
    shop(f"node activate {home}")
    rows(shop, "layers_app")
