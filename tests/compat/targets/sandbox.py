"""Run a target as root in separate mount, process and network namespaces.

It uses an overlay of this machine's files, which is discarded afterwards.
"""

import os
import subprocess
import sys
import tempfile
from functools import cache
from pathlib import Path
from typing import IO

from tests.compat import ansible_venv

CHECKOUT = Path(__file__).parents[3]

# $1 is an empty folder, $2 contains the integration tests, and $3 is a script. The other arguments
# are folders to mount in the sandbox.
_SANDBOX = """\
set -e
scratch=$1 tests=$2 script=$3; shift 3
mount -t tmpfs tmpfs "$scratch"; cd "$scratch"; mkdir upper work root
mount -t overlay overlay -o "lowerdir=/,upperdir=upper,workdir=work" root
mount -t proc proc root/proc; mount -t sysfs -o ro sysfs root/sys
mount --rbind /dev root/dev; mount -t tmpfs tmpfs root/dev/shm
mount -t tmpfs tmpfs root/tmp; mount -t tmpfs tmpfs root/run
for folder; do
    mkdir -p "root$folder"; mount --bind "$folder" "root$folder"
    mount -o remount,bind,ro "root$folder"
done
mkdir -p root/ansible-core/{bin,home,output}
sed -i "s|:$HOME:|:/ansible-core/home:|" root/etc/passwd
chmod a+x "root$HOME"  # Python may be there, and some targets become another user.
cp -r "$tests" root/ansible-core/test; cp "$script" root/ansible-core/run
ip link set lo up
set -o pipefail  # Through a pipe, `tee /dev/stderr` cannot truncate the log.
chroot root bash /ansible-core/run 2>&1 | cat
"""


@cache
def _compiled_environment() -> Path:
    """Return the environment of Ansible. The sandbox could not store its byte code."""
    python = ansible_venv.program("python", newest=True)
    folders = [python.parents[1] / "lib", CHECKOUT / "provision"]
    subprocess.run([python, "-m", "compileall", "-qq", *folders], check=False)
    return python.parents[1]


def run(tests: Path, script: str, output: IO[str], timeout: float) -> int:
    """Return the script's exit code. Raises subprocess.TimeoutExpired."""
    ansible = _compiled_environment()
    namespaces = ["--mount", "--uts", "--ipc", "--net", "--pid", "--fork", "--kill-child"]
    if os.getuid():
        namespaces.append("--map-root-user")
    with tempfile.TemporaryDirectory() as folder:
        scratch, file = Path(folder) / "scratch", Path(folder) / "script"
        scratch.mkdir()
        file.write_text(script)
        paths = [scratch, tests, file, ansible, Path(sys.prefix), CHECKOUT]
        result = subprocess.run(
            ["unshare", *namespaces, "bash", "-c", _SANDBOX, "sandbox", *map(str, paths)],
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            timeout=timeout,
        )
    return result.returncode
