"""A node needs a reboot if a package asks for one, or if that would start a new kernel."""

import pytest

from provision.agent.cluster.reboots import reason

NEWER = {"boot/vmlinuz-6.1.0-10-amd64": ""}


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({}, ""),
        ({"run/reboot-required": ""}, "requested by /run/reboot-required"),
        ({"run/reboot-required": "", "run/reboot-required.pkgs": "b\na\nb"}, "requested by a, b"),
        (NEWER, "kernel 6.1.0-10-amd64 is installed"),
        ({"boot/vmlinuz-6.1.0-9-amd64": ""}, "kernel 6.1.0-9-amd64 is installed"),
        ({"boot/vmlinuz-6.1.0-8-amd64": "", "boot/initrd.img-6.1.0-9-amd64": ""}, ""),
        (NEWER | {"proc/stat": "btime 99999999999"}, ""),
        (NEWER | {"run/systemd/container": "docker"}, ""),
    ],
)
def test_the_reason_for_a_reboot_is_named(tmp_path, files, expected):
    system = {"proc/stat": "cpu 1\nbtime 1\n", "proc/sys/kernel/osrelease": "6.1.0-9-amd64\n"}
    for name, text in (system | files).items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert reason(str(tmp_path)) == expected


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("6.12.90+deb13-amd64", "6.12.90+deb13.1-amd64"),
        ("6.12.74+deb13-cloud-arm64", "6.12.74+deb13+1-cloud-arm64"),
        ("6.13-rc7-amd64", "6.13-amd64"),
        ("6.8.0-99-generic", "6.8.0-100-generic"),
    ],
)
def test_kernels_are_compared_as_by_dpkg(tmp_path, old, new):
    for running, installed in ((old, new), (new, old)):
        root = tmp_path / running
        (root / "proc/sys/kernel").mkdir(parents=True)
        (root / "boot").mkdir()
        (root / "proc/stat").write_text("btime 1\n")
        (root / "proc/sys/kernel/osrelease").write_text(f"{running}\n")
        (root / f"boot/vmlinuz-{installed}").touch()
        assert bool(reason(str(root))) == (installed == new)
