"""What the verdict says about simulated settings, and about failures that containers cause."""

import json
from types import SimpleNamespace

import pytest

from provision.access.nodes import Answer
from provision.access.view import ClusterView
from provision.cluster.rehearsal import simulation
from provision.machines.registry import driver_capabilities

SEEN = "roles see the virtualization type docker, for which many skip tasks"


class Machine(SimpleNamespace):
    __hash__ = object.__hash__


def differences(driver: str = "docker", **answers: Answer) -> list[str]:
    nodes = [Machine(name=name) for name in answers]
    view = ClusterView(nodes, SimpleNamespace(run=lambda name, *_: answers[name]))
    capabilities = driver_capabilities(driver, {})
    cluster = SimpleNamespace(nodes=nodes, view=lambda _: view, capabilities=capabilities)
    return simulation.differences(cluster, None)


def report(simulated: dict[str, list[str]]) -> Answer:
    return Answer(0, json.dumps({"virtualization": "docker", "simulated": simulated}), "")


def test_one_line_names_what_was_simulated() -> None:
    assert differences(
        db1=report({"kernel settings": ["vm.swappiness"], "swap": ["/swapfile"]}),
        db2=report({"kernel settings": ["vm.swappiness", *"abcdefg"]}),
        web=report({}),
    ) == [
        (
            "only simulated on db1, db2: kernel settings (vm.swappiness, a, b, c, d, e and 2 more);"
            " swap (/swapfile)"
        ),
        SEEN,
    ]


def test_an_invalid_value_is_named() -> None:
    assert "vm.swappiness" in differences(db1=report({"refused": ["vm.swappiness"]}))[0]


@pytest.mark.parametrize("answer", [Answer(255, "", "no route"), Answer(0, '{"simulated": 1}', "")])
def test_a_container_without_a_report_is_named(answer: Answer) -> None:
    assert differences(db1=answer, db2=report({})) == [
        SEEN,
        "cannot read what was simulated on db1",
    ]


def test_vms_simulate_nothing() -> None:
    assert differences("vagrant", db1=Answer(127, "", "not found")) == []


@pytest.mark.parametrize(
    "failure",
    [
        "sh: 1: cannot create /sys/block/vda/queue/scheduler: Read-only file system",
        "mount: /mnt: mount failed: Operation not permitted.",
        "mount: /mnt: failed to setup loop device for /disk.img.",
        "Device /dev/sdb not found.",
        "mount: /data: special device /dev/nvme1n1 does not exist.",
        "Operation on or unit type of a.swap not supported on this system.",
        "modprobe: FATAL: Module nvidia not found in directory /lib/modules/6.1.0",
        "date: cannot set date: Operation not permitted",
        "Warning: Extension recent revision 0 not supported, missing kernel module?",
        "apparmor filesystem is not mounted.",
        "apparmor not present.",
        "mount: /mnt: can't find UUID=1234.",
        "/bin/sh: 1: udevadm: not found",
    ],
)
def test_a_limit_of_containers_points_to_vms(failure: str) -> None:
    assert "--up '--driver vagrant'" in simulation.reason(failure)


@pytest.mark.parametrize(
    "failure",
    [
        "cannot set vm.swapiness to 1: the kernel has no such parameter",
        "cannot write /etc/motd: Permission denied",
        "swapon: /swapfile: read swap header failed",
        "mount: /mnt: must be superuser to use mount.",
    ],
)
def test_a_mistake_of_the_playbook_gets_no_hint(failure: str) -> None:
    assert simulation.reason(failure) is None
