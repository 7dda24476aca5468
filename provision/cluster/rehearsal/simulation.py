"""What a container machine only simulates, because it belongs to the host.

The program that simulates it is in playbooks/rehearsal/files/simulation/.
"""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from provision import grouping
from provision.access.nodes import Answer
from provision.cluster.cluster import Cluster
from provision.errors import ProvisionError
from provision.terminal import clean
from provision.transport.pool import SessionPool

_REPORT = ("/usr/lib/provision-simulation/main.py", "report")
_REFUSED = "refused"
_MOST_NAMES = 6

_USE_VMS = "rehearse on VMs with `--up '--driver vagrant'`"
_DISK = r"/dev/(sd[a-z]|vd[a-z]|xvd[a-z]|nvme\d|md\d|mapper/|disk/|zram)"
_ABSENT = r"(not found|No such file|does not exist|[Cc]ould not find|Failed to find|[Cc]annot open)"
_DENIED = r"(Operation not permitted|[Pp]ermission denied)"
_HOSTS_UNITS = r"(udevadm|systemd-udevd|netplan|grub-install|grub-mkconfig|systemd-resolved)"
_LIMITS = {
    "a container cannot change this part of /proc or /sys": (
        r"/(proc|sys)/.*Read-only file system|Read-only file system.*/(proc|sys)/",
        r"(setting key|cannot set \w+\.).*Read-only file system",
    ),
    "a container has no loop devices": (
        r"failed to set ?up loop device|cannot find an unused loop device|/dev/loop",
    ),
    "a container has no disks": (
        rf"{_DISK}.*{_ABSENT}|{_ABSENT}.*{_DISK}|Could not stat device|can't find (UUID|LABEL)=",
        r"/dev/mapper/control|Volume group \S+ not found",
    ),
    "a container cannot mount this": (
        rf"mount: .*({_DENIED}|unknown filesystem type)|/proc/fs/nfsd",
    ),
    "systemd starts no swap units in a container": (r"\.swap\b.*not supported",),
    "a container knows only common kernel modules and those of its host": (
        r"Module \S+ not found|/proc/modules|modules\.builtin|Unknown device type",
        r"linux-headers-\d",
    ),
    "a container cannot set the clock, or ask systemd-timesyncd about it": (
        rf"(cannot set date|adjtime|settime|step.systime|[Cc]an't adjust the time).*{_DENIED}",
        r"org\.freedesktop\.timesync1|Failed to query server",
    ),
    "the host's kernel may lack a part of netfilter": (
        r"missing kernel module|[Cc]an't initialize ip6?tables table|Couldn't load (match|target)",
        r"Could not process rule: (No such file|Operation not supported)|Kernel error received",
    ),
    "a container has no AppArmor or SELinux of its own": (
        r"(?i:apparmor ((module|filesystem) is not|not present))",
        r"/sys/kernel/security|SELinux is disabled",
    ),
    "a container has no boot loader, udev or network configuration": (
        rf"{_HOSTS_UNITS}.*({_ABSENT}|masked)|{_ABSENT}.*{_HOSTS_UNITS}",
    ),
}
"""Maps a limit of containers to patterns of the messages that it causes."""
_UNITS_OF_HARDWARE = re.compile(
    r"(acpid|apparmor|auditd|console-setup|cpufreq|fancontrol|haveged|ipmi|irqbalance|iscsi|kdump"
    r"|keyboard-setup|lm-sensors|loadcpufreq|lvm2|mcelog|mdadm|mdmonitor|multipath|nfs-|nvmefc|nvmf"
    r"|open-iscsi|open-vm-tools|openipmi|qemu-guest-agent|rasdaemon|rng|rpc-|smartd|smartmontools"
    r"|systemd-(modules-load|networkd-wait-online|timesyncd)|thermald|tlp|watchdog|zfs|zram)"
    r"[\w@-]*\.\w+"
)
"""Units that need devices or a kernel of their own. Packages often recommend them."""
_MISSING_TOOL = rf"\bwget\b.{{0,20}}{_ABSENT}|{_ABSENT}.{{0,30}}\bwget\b"
_UNKNOWN_SETTING = r"/proc/sys/.*No space left|No space left.*/proc/sys/"


def differences(cluster: Cluster, sessions: SessionPool) -> list[str]:
    """Return what the machines have simulated, and how roles can tell that they are containers."""
    try:
        view = cluster.view(sessions)
        answers, _ = view.ask_each(view.nodes, lambda node: view.run(node, *_REPORT))
    except ProvisionError:
        answers = {}
    reports = {node.name: _parse(answer) for node, answer in answers.items()}
    lines = list(describe({name: report for name, report in reports.items() if report}))
    silent = [node.name for node in cluster.nodes if not reports.get(node.name)]
    if silent and cluster.capabilities.shares_kernel:
        lines.append(f"cannot read what was simulated on {grouping.names(silent)}")
    return lines


def _parse(answer: Answer) -> dict[str, Any] | None:
    """Return a machine's report. A VM has none, and neither has a machine that does not answer."""
    try:
        report = json.loads(answer.stdout)
        simulated = {kind: list(map(str, names)) for kind, names in report["simulated"].items()}
        return {"virtualization": str(report["virtualization"]), "simulated": simulated}
    except ValueError, LookupError, TypeError, AttributeError:
        return None


def describe(reports: Mapping[str, Mapping[str, Any]]) -> Iterator[str]:
    """Yield the lines for the reports of machines, which are given by name."""
    names: dict[str, list[str]] = {}
    for report in reports.values():
        for kind, simulated in report["simulated"].items():
            names.setdefault(kind, []).extend(simulated)
    refused = names.pop(_REFUSED, [])
    if names:
        machines = [name for name, report in reports.items() if report["simulated"]]
        parts = "; ".join(f"{kind} ({_some(names[kind])})" for kind in names)
        yield clean(f"only simulated on {grouping.names(machines)}: {parts}")
    if refused:
        yield clean(f"no task failed for an invalid value of the simulated {_some(refused)}")
    if reports:
        types = " or ".join(sorted({report["virtualization"] for report in reports.values()}))
        yield clean(f"roles see the virtualization type {types}, for which many skip tasks")


def _some(names: Sequence[str]) -> str:
    distinct = list(dict.fromkeys(names))
    shown, omitted = ", ".join(distinct[:_MOST_NAMES]), len(distinct) - _MOST_NAMES
    return f"{shown} and {omitted} more" if omitted > 0 else shown


def reason(failure: str) -> str | None:
    """Return a hint if a task has failed because a container cannot do it."""
    text = _short_lines(failure)
    if re.search(_UNKNOWN_SETTING, text):
        return "the simulated /proc/sys reports an unknown setting as a lack of space"
    if re.search(_MISSING_TOOL, text):
        return "install wget in the playbook; only some of Debian's images have it"
    return limit(failure)


def limit(failure: str) -> str | None:
    """Return the limit of containers that a message shows, with its remedy."""
    text = _short_lines(failure)
    for description, patterns in _LIMITS.items():
        if any(re.search(pattern, text) for pattern in patterns):
            return f"{description}, so {_USE_VMS}"
    return None


def limit_of_unit(name: str) -> str | None:
    """Return why a unit cannot work in a container, with the remedy."""
    is_limited = _UNITS_OF_HARDWARE.fullmatch(name)
    return f"a container has no devices or kernel of its own, so {_USE_VMS}" if is_limited else None


def _short_lines(text: str) -> str:
    """Return a text with cut lines, because the patterns take quadratic time in a long one."""
    return "\n".join(line[:1000] for line in text.replace("\\n", "\n").splitlines())
