#!/usr/bin/env python3
"""Measure 20 tasks on many hosts, which are sshd instances on loopback addresses of this machine.

    benchmarks/hosts.py [--counts 10,50,100,200] [--rounds N]
                        [--ansible-up-to N] [--ansible-forks N]

The servers and their agents share this machine with the controller. Therefore the controller's CPU
time and memory are more meaningful than the elapsed time. sshd is in the package openssh-server.
Results are written after each number of hosts.
"""

import argparse
import getpass
import json
import os
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from common import peers
from common.measure import Contender, Measurements, interleaved
from common.results import save

HERE = Path(__file__).resolve().parent
PLAYBOOK = HERE / "plays" / "twenty.yml"
PORT = 22022
MAX_HOSTS = 200
START_TIMEOUT = 30
"""Seconds within which the servers have to start."""


def address(number: int) -> str:
    return f"127.0.1.{number + 1}"


@contextmanager
def servers(count: int) -> Iterator[Path]:
    """Start sshd on several addresses; yield the inventory. Stop the servers at the end."""
    program = shutil.which("sshd", path=os.environ["PATH"] + ":/usr/sbin:/usr/local/sbin")
    if program is None:
        raise SystemExit("sshd is not installed; its package is openssh-server")
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        for key in ("host", "user"):
            command = ["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / key]
            subprocess.run(command, check=True)
        shutil.copy(folder / "user.pub", folder / "authorized")
        if os.geteuid() == 0:  # sshd needs this folder for privilege separation if it runs as root
            Path("/run/sshd").mkdir(mode=0o755, exist_ok=True)
        processes = []
        try:
            for number in range(count):
                config = folder / f"sshd{number}"
                config.write_text(
                    f"ListenAddress {address(number)}\nPort {PORT}\nHostKey {folder}/host\n"
                    f"AuthorizedKeysFile {folder}/authorized\nPidFile none\nUsePAM no\n"
                    "StrictModes no\nPermitRootLogin prohibit-password\nMaxStartups 100\n"
                    "PasswordAuthentication no\nUseDNS no\n"
                    # A developer's .bashrc can be slow (pyenv: 0.5 s behind a lock). Nodes do not
                    # have one.
                    f"SetEnv HOME={folder}\n"
                )
                processes.append(
                    subprocess.Popen([program, "-D", "-f", config], stderr=subprocess.DEVNULL)
                )
            _wait_for_servers(count)
            yield _inventory(folder, count)
        finally:
            for server in processes:
                server.terminate()
            for server in processes:
                server.wait(10)


def _wait_for_servers(count: int) -> None:
    """Wait until all servers listen."""
    deadline = time.monotonic() + START_TIMEOUT
    for number in range(count):
        while True:
            try:
                socket.create_connection((address(number), PORT), START_TIMEOUT).close()
                break
            except ConnectionRefusedError:
                if time.monotonic() > deadline:
                    raise SystemExit(f"no sshd on {address(number)}:{PORT}") from None
                time.sleep(0.1)


def _inventory(folder: Path, count: int) -> Path:
    host_key = (folder / "host.pub").read_text()
    known_hosts = folder / "known_hosts"
    known_hosts.write_text(
        "".join(f"[{address(number)}]:{PORT} {host_key}" for number in range(count))
    )
    hosts = {f"host{number}": {"ansible_host": address(number)} for number in range(count)}
    variables = {
        "ansible_port": PORT,
        "ansible_user": getpass.getuser(),
        "ansible_ssh_private_key_file": str(folder / "user"),
        "ansible_ssh_common_args": f"-o UserKnownHostsFile={known_hosts}",
        "ansible_python_interpreter": shutil.which("python3", path="/usr/bin:/bin"),
        "bench_root": str(folder / "work"),
    }
    path = folder / "hosts.yml"
    path.write_text(json.dumps({"all": {"hosts": hosts, "vars": variables}}))
    return path


def report(figures: Mapping[str, Measurements], counts: list[int]) -> None:
    """Save the results so far."""
    memory = {
        f"provision's memory with {count} hosts": (
            f"{figures[f'provision, {count} hosts'].memory:.0f} MiB"
        )
        for count in counts
    }
    save("hosts", "20 tasks, many hosts", figures, memory, base=f"provision, {counts[0]} hosts")


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--counts", default="10,50,100,200")
    parser.add_argument("--ansible-up-to", type=int, default=100)
    parser.add_argument("--ansible-forks", type=int, default=20)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    counts = [min(MAX_HOSTS, int(count)) for count in options.counts.split(",")]
    figures: dict[str, Measurements] = {}
    for position, count in enumerate(counts):
        with servers(count) as inventory:
            provision = peers.provision(inventory, PLAYBOOK, "-f", str(count))
            contenders = [Contender(f"provision, {count} hosts", provision.argv)]
            name = f"ansible, {count} hosts"
            if count <= options.ansible_up_to:
                ansible = peers.ansible(inventory, PLAYBOOK, min(count, options.ansible_forks))
                contenders.append(Contender(name, ansible.argv, ansible.env))
            # Ansible takes minutes, so it runs once. After the first count, it needs no warm-up.
            skip_warm_up = {name} if position else set()
            figures |= interleaved(
                contenders, options.rounds, rounds_of={name: 1}, cold=skip_warm_up
            )
        report(figures, counts[: position + 1])


if __name__ == "__main__":
    main()
