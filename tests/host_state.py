"""Print the state of this machine that container nodes must not change, one fact per line.

tests/ordinary_machine.py runs this file as root in its VM. It only reads, and uses only the
standard library.
"""

from __future__ import annotations

import contextlib
import os
import re
import stat
import subprocess
from collections.abc import Iterator
from pathlib import Path

SETTINGS = (
    "proc/sys/**/*",  # includes binfmt_misc
    "sys/kernel/mm/transparent_hugepage/*",
    "sys/block/vd*/queue/*",
)
# The kernel changes these itself, or they belong to interfaces, which are listed separately.
NOT_SETTINGS = re.compile(
    r"/(ns_last_pid|tainted|perf_event_max_sample_rate|stat_refresh)$|/(conf|neigh)/(veth|br-)"
)
COMMANDS = {
    "firewall": "iptables-save; ip6tables-save",
    "interface": "ls /sys/class/net",
    "route": "ip route",
    "swap": "swapon --show=NAME --noheadings",
    "module": "cut -d' ' -f1 /proc/modules",
    "console": "ps -eo tty=,pid=,comm= | grep ^tty; stty -gF /dev/tty1; stty -gF /dev/ttyS0",
    "mount": "findmnt -rno TARGET,OPTIONS | grep -E '^/(proc|sys|dev| )'",
    "apparmor": "cat /sys/kernel/security/apparmor/profiles",
}


def facts() -> Iterator[str]:
    for path in (path for pattern in SETTINGS for path in Path("/").glob(pattern)):
        with contextlib.suppress(OSError):  # folders, and files that can only be written
            if path.stat().st_mode & stat.S_IWUSR and not NOT_SETTINGS.search(str(path)):
                yield f"setting {path} {path.read_text(errors='replace')}"
    for path in Path("/dev").iterdir():
        status = path.lstat()
        if status.st_rdev:
            yield f"device {path} {stat.filemode(status.st_mode)} {status.st_uid}:{status.st_gid}"
    for kind, script in COMMANDS.items():
        result = subprocess.run(["sh", "-c", script], stdout=subprocess.PIPE, text=True)
        # Comments have the time, and chains have packet counters.
        output = re.sub(r"^#.*\n|\[\d+:\d+\]", "", result.stdout, flags=re.M)
        yield from (f"{kind} {line}" for line in output.splitlines())
    # The time of the boot moves whenever the clock is set.
    yield "clock " + re.findall(r"btime \d+", Path("/proc/stat").read_text())[0]


if __name__ == "__main__":
    os.environ["PATH"] += ":/usr/sbin"
    print("\n".join(sorted({" ".join(fact.split()) for fact in facts()})))
