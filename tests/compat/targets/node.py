"""Run a target on a container node, which returns to a snapshot before each one.

As under ansible-test, the node is both the controller and ``testhost``, and root can log in to
localhost over SSH. The only servers that a target can reach are those of Debian and PyPI.
"""

import os
import shlex
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import IO, Any

from tests.compat import ansible_venv
from tests.compat.targets import source
from tests.compat.targets.sandbox import CHECKOUT
from tests.compat.targets.script import HOME

_SNAPSHOT = "prepared"
_PACKAGES = (
    "acl bzip2 ca-certificates cron debconf-utils dpkg-dev equivs file git gnupg iproute2 "
    "libfile-fcntllock-perl libsqlite3-0 locales openssh-client python3-apt python3-debian "
    "python3-pip python3-venv rsync sshpass sudo unzip xz-utils zip"
)
"""The packages that the targets expect of their image, and the slowest ones that they install."""

# $1 is the Python of ansible-core. Unprivileged users run it too, and it may be below /root.
_PREPARE = f"""\
apt-get update -qq
DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends {_PACKAGES}
rm -f /var/lib/man-db/auto-update
chmod 755 /root
"$1" -m ensurepip --default-pip
printf '[global]\\ncert = /etc/pip.crt\\n' >/etc/pip.conf
mkdir -p {HOME}/bin {HOME}/home {HOME}/output
site=$("$1" -c 'import site; print(site.getsitepackages()[0])')
ln -s "$site" {HOME}/lib
cp "$site"/ansible_test/_util/target/injector/virtualenv.sh {HOME}/bin
cp -a /root/.ssh {HOME}/home
sed -i 's|:/root:|:{HOME}/home:|' /etc/passwd
cd {HOME}/home/.ssh
ssh-keygen -q -t rsa -N '' -f id_rsa
cat id_rsa.pub >>authorized_keys
ssh-keyscan localhost >known_hosts
"""

# $1 is the Python of ansible-core.
_LIST_PACKAGE_SERVERS = """\
apt-get indextargets --format '$(SITE)' | cut -d / -f 3
"$1" -c 'from pip._internal.models.index import PyPI; print(PyPI.netloc, PyPI.file_storage_domain)'
"""

# The arguments are pairs of an address and a name. Facts need a default route, so the new one
# leads to a bridge without ports.
_ISOLATE = """\
gateway=$(ip route show default | cut -d ' ' -f 3)
while [ $# -gt 0 ]; do
    ip route replace "$1" via "$gateway"
    echo "$1 $2" >>/etc/hosts
    shift 2
done
echo 'nameserver 127.0.0.1' >/etc/resolv.conf
ip link add nowhere type bridge
ip address add 198.51.100.1/30 dev nowhere
ip link set nowhere up
ip route replace default via 198.51.100.2
"""


class Node:
    """The node of a cluster whose state is in ``folder``. The first target creates it."""

    def __init__(self, folder: Path, cluster: str) -> None:
        self._folder = folder
        self._cluster = cluster
        self._container = f"{cluster}-node-1"
        self._lock = threading.Lock()

    def run(self, tests: Path, script: str, output: IO[str], timeout: float) -> int:
        """Return the script's exit code. Raises subprocess.TimeoutExpired."""
        with self._lock:
            if not (self._folder / _SNAPSHOT).exists():
                self._create()
            self._restore(tests)
            return self._execute(script, output, timeout)

    def remove(self) -> None:
        if (self._folder / ".provision").exists():
            self._provision("down", "--yes")

    def _create(self) -> None:
        (self._folder / ".provision").mkdir(mode=0o700, exist_ok=True)
        self._provision("up", "--nodes", "1", "--no-install", "--driver", "docker")
        python = ansible_venv.program("python", newest=True)
        unused = ["--exclude=lib/python3.??/test", "--exclude=*.a", "--exclude=*.opt-?.pyc"]
        self._copy([python.resolve().parents[1], python.parents[1]], *unused)
        authorities = Path(ssl.get_default_verify_paths().cafile or os.devnull).read_bytes()
        self._shell("cat >/etc/pip.crt", input=authorities)
        self._shell(_PREPARE, str(python))
        self._provision("snapshot", "save", _SNAPSHOT)
        (self._folder / _SNAPSHOT).touch()

    def _restore(self, tests: Path) -> None:
        self._provision("snapshot", "restore", _SNAPSHOT, "--yes")
        self._copy([CHECKOUT / "provision", Path(__file__).parent])
        self._copy([tests], f"--transform=s|^{str(tests)[1:]}|{HOME[1:]}/test|S")
        servers = [(socket.gethostbyname(name), name) for name in self._package_servers()]
        self._shell(_ISOLATE, *(word for server in servers for word in server))

    def _package_servers(self) -> set[str]:
        """Return the names of the servers from which the node's apt and pip install."""
        python = str(ansible_venv.program("python", newest=True))
        command = ["docker", "exec", self._container, "sh", "-ec", _LIST_PACKAGE_SERVERS]
        return set(subprocess.check_output([*command, "sh", python], text=True).split())

    def _execute(self, script: str, output: IO[str], timeout: float) -> int:
        self._shell(f"cat >{HOME}/run", input=script.encode())
        result = subprocess.run(
            ["docker", "exec", self._container, "bash", f"{HOME}/run"],
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            timeout=timeout,
        )
        return result.returncode

    def _copy(self, folders: Sequence[Path], *options: str) -> None:
        """Copy folders to the same paths on the node. The options are those of tar."""
        names = [str(folder.relative_to("/")) for folder in folders]
        with tempfile.TemporaryFile() as archive:
            subprocess.run(["tar", "-C", "/", "-c", *options, *names], stdout=archive, check=True)
            archive.seek(0)
            self._shell("tar -C / -x --no-same-owner", stdin=archive)

    def _shell(self, script: str, *arguments: str, **streams: Any) -> None:
        command = ["docker", "exec", "-i", self._container, "sh", "-ec", script, "sh", *arguments]
        _check(command, **(streams or {"input": b""}))

    def _provision(self, *arguments: str) -> None:
        command = [sys.executable, "-m", "provision", *arguments, "--cluster", self._cluster]
        _check(command, cwd=self._folder, input=b"")


def host_variables(tests: Path, name: str) -> str:
    """Return the variables of ``testhost`` if a target has to reach it over SSH, or else ""."""
    aliases = source.aliases(tests, name).split()
    if "needs/ssh" not in aliases or "context/controller" in aliases:
        return ""
    python = ansible_venv.program("python", newest=True)
    return f"ansible_host=localhost ansible_pipelining=yes ansible_python_interpreter={python}"


@contextmanager
def temporary() -> Iterator[Node]:
    with tempfile.TemporaryDirectory() as folder:
        node = Node(Path(folder), f"targets-{os.getpid()}")
        try:
            yield node
        finally:
            node.remove()


def _check(command: list[str], **options: Any) -> None:
    result = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, **options)
    if result.returncode:
        output = result.stdout.decode(errors="replace")
        raise RuntimeError(f"{shlex.join(command)} failed:\n{output}")
