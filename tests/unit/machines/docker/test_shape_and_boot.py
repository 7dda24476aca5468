"""Check an Engine's resources and the owners of its objects, and parse the state of a node."""

from pathlib import Path

import pytest

from provision.errors import UsageError
from provision.machines import host_limits
from provision.machines.docker.boot import Boot, console_lines, parse_boot
from provision.machines.docker.engine_host import check_shape, disk_note
from provision.machines.docker.labels import CLUSTER, owner_labels, require_owner
from provision.machines.driver import ClusterSpec, DoesNotFit, MachineSpec

INFO = {
    "MemTotal": 4096 << 20,
    "NCPU": 2,
    "Driver": "overlay2",
    "DriverStatus": [["Backing Filesystem", "extfs"]],
}


def specs(count: int, **resources: float) -> list[MachineSpec]:
    return [MachineSpec(f"n-{i}", i, **resources) for i in range(1, count + 1)]  # type: ignore[arg-type]


def test_a_shape_within_the_engines_resources_is_accepted() -> None:
    check_shape(INFO, specs(4, memory=1024, cpus=2))
    check_shape(INFO, [])


@pytest.mark.parametrize(
    ("resources", "numbers"),
    [
        ({"memory": 2048}, ["6144", "4096", "2048 + 2048 + 2048"]),
        ({"memory": 128}, ["n-1", "128", "256"]),
        ({"memory": 512, "cpus": 2.5}, ["2.5", "has 2"]),
        ({"memory": 512, "cpus": 0}, ["0 CPUs"]),
        ({"memory": 512, "disk": 0}, ["0 GiB"]),
    ],
)
def test_errors_contain_the_available_resources(
    resources: dict[str, float], numbers: list[str]
) -> None:
    with pytest.raises(UsageError) as caught:
        check_shape(INFO, specs(3, **resources))
    assert all(number in caught.value.message for number in numbers)
    assert caught.value.hint


@pytest.mark.parametrize(
    ("sizes", "message", "hint"),
    [
        ([(1, 8192)], "n-0 needs 8192 MiB", "at most 4096 MiB"),
        ([(1, 4096), (1, 4096)], "(4096 + 4096)", "at most 2048 MiB each"),
        ([(1, 512), (1, 4096)], "(512 + 4096)", "512 MiB less in total"),
        ([(1, 512), (4, 512)], "n-1 would have 4 CPUs", "at most 2 per machine"),
    ],
)
def test_machines_that_exceed_the_host_do_not_fit(sizes, message: str, hint: str) -> None:
    with pytest.raises(DoesNotFit) as caught:
        check_shape(INFO, [MachineSpec(f"n-{i}", i, *size) for i, size in enumerate(sizes)])
    assert message in caught.value.message
    assert hint in caught.value.hint


@pytest.mark.parametrize("resources", [{"cpus": 0}, {"memory": 128}, {"disk": 0}])
def test_a_size_that_is_too_small_is_not_blamed_on_the_host(resources: dict[str, float]) -> None:
    with pytest.raises(UsageError) as caught:
        check_shape(INFO, specs(1, **resources))
    assert not isinstance(caught.value, DoesNotFit)


def test_a_disk_size_without_effect_is_reported() -> None:
    assert disk_note(INFO, specs(1)) is None
    note = disk_note(INFO, specs(1, disk=10))
    assert note is not None
    assert "overlay2 on extfs" in note
    xfs = {**INFO, "DriverStatus": [["Backing Filesystem", "xfs"]]}
    assert disk_note(xfs, specs(1, disk=10)) is None
    assert disk_note({**INFO, "Driver": "btrfs"}, specs(1, disk=10)) is None


def test_labels_identify_the_owner() -> None:
    lab = ClusterSpec("lab", Path("/w/.provision/clusters/lab"), "key", Path("/k"))
    require_owner("volume", "v", {CLUSTER: "lab"}, lab)
    with pytest.raises(UsageError, match="belongs to cluster other"):
        require_owner("volume", "v", {CLUSTER: "other"}, lab)
    for labels in (None, {}, {"x": "lab"}):
        with pytest.raises(UsageError, match="volume that provision did not create"):
            require_owner("volume", "v", labels, lab)


def test_clusters_with_the_same_name_have_different_owners() -> None:
    def lab(root: str, identity: str) -> ClusterSpec:
        directory = Path(root) / ".provision/clusters/lab"
        return ClusterSpec("lab", directory, "key", Path("/k"), identity=identity)

    labels = owner_labels(lab("/home", "1"))
    require_owner("volume", "v", labels, lab("/home", "1"))
    require_owner("volume", "v", labels, lab("/moved", "1"))
    require_owner("volume", "v", labels, lab("/home", "2"))  # the state was lost
    require_owner("volume", "v", labels, lab("/other", ""))
    with pytest.raises(UsageError, match=r"another workspace: /home/\.provision") as caught:
        require_owner("volume", "v", labels, lab("/other", "2"))
    assert "set PROVISION_DIR=/home/.provision, or" in str(caught.value.hint)
    assert "`provision cluster import FILE`" in str(caught.value.hint)
    with pytest.raises(UsageError, match="belongs to another workspace"):
        require_owner("volume", "v", {CLUSTER: "lab"}, lab("/home", "1"))


def test_the_boot_state_failed_units_and_host_keys_are_parsed() -> None:
    text = (
        "state degraded\n"
        "failed docker.service loaded failed failed Docker Application Container Engine\n"
        "failed \n"
        "key ssh-ed25519 AAAA root@n\n"
        "key \n"
    )
    assert parse_boot(text) == Boot("degraded", ("docker.service",), ("ssh-ed25519 AAAA",))
    assert parse_boot("").state == "unknown"


def test_the_inotify_limit_is_raised_only_if_it_is_too_low(tmp_path: Path) -> None:
    file = tmp_path / "max_user_instances"
    assert host_limits.raise_inotify(file) is None
    file.write_text("8192\n")
    assert host_limits.raise_inotify(file) is None
    file.write_text("128\n")
    assert "from 128 to 1024" in (host_limits.raise_inotify(file) or "")
    assert file.read_text() == "1024"


def test_name_servers_on_the_loopback_are_ignored(tmp_path: Path) -> None:
    stub, real = tmp_path / "stub", tmp_path / "real"
    stub.write_text("nameserver 127.0.0.53\nnameserver ::1\n")
    real.write_text("# by hand\nsearch x\nnameserver 192.0.2.1\nnameserver 192.0.2.2\n")
    assert host_limits.nameservers([stub, real]) == ["192.0.2.1", "192.0.2.2"]
    assert host_limits.nameservers([stub, tmp_path / "none"]) == []


def test_a_unit_that_systemd_waits_for_is_shown_once() -> None:
    console = (
        "[\x1b[0;32m  OK  \x1b[0m] Started ssh.service.\r\n"
        "[**    ] Job containerd.service/start running (1min 20s / 2min 7s)\r\n"
        "\x1bM\r\x1b[K[ ***  ] (1 of 2) Job containerd.service/start running (1min 21s / 2min)\r\n"
    )
    assert console_lines(console) == [
        "[  OK  ] Started ssh.service.",
        "Job containerd.service/start running",
    ]
