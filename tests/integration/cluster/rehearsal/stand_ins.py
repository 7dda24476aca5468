"""Run a repository on stand-in servers, and describe the outcomes of runs so that they compare.

The servers are set up by hand, without playbooks/rehearsal/. The test controls them through the
Docker Engine, so each packet that they receive comes from the code under test.
"""

import json
import re
import socket
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from provision.machines.docker import network
from provision.machines.docker.boot import execute
from provision.machines.docker.engine import Engine
from provision.machines.ssh_greeting import ssh_problem
from tests.integration.cluster.rehearsal.repositories import (
    ALIAS,
    FOLDER,
    Addresses,
    Repository,
    Verdict,
)
from tests.integration.command_line import provision
from tests.integration.conftest import RealNode, new_lab, print_progress

Recap = Mapping[str, Mapping[str, int]]
Files = Mapping[str, Sequence[str]]

LIST_FILES = f"""
import json, pathlib, stat
print(json.dumps({{
    str(path): [
        stat.filemode(path.stat().st_mode),
        path.owner(),
        path.group(),
        path.read_text() if path.is_file() else "",
    ]
    for path in pathlib.Path("{FOLDER}").rglob("*")
}}))
"""
"""A Python program that prints the mode, owner, group and content of each file."""

_SET_UP = """
user=$1 password=$2 port=$3 hosts=$4
shift 4
userdel --remove provision
rm /etc/sudoers.d/provision
if [ "$user" != root ]; then
    useradd --create-home --shell /bin/bash --groups sudo "$user"
    mv /root/.ssh "/home/$user"
    chown -R "$user:" "/home/$user/.ssh"
    if [ -n "$password" ]; then
        echo "$user:$password" | chpasswd
    else
        echo "$user ALL=(ALL) NOPASSWD: ALL" > /etc/sudoers.d/90-login
    fi
fi
echo "Port $port" >> /etc/ssh/sshd_config
systemctl restart ssh
echo "$hosts" >> /etc/hosts
iptables -w -N ARRIVED
iptables -w -A ARRIVED -j RETURN
for address; do iptables -w -I INPUT -d "$address" -j ARRIVED; done
"""

_EXIT_NOT_IDEMPOTENT = 3
_EXIT_UNREACHABLE = 4


@dataclass(frozen=True)
class Outcome:
    """What a playbook did.

    Parameters:
        recaps: those of the runs that took place. A run that could not log in has none.
        files: the result of ``LIST_FILES`` by server.
    """

    verdict: Verdict
    recaps: Sequence[Recap]
    files: Mapping[str, Files]


def recaps(output: str) -> list[Recap]:
    """Return the counts by host of each run in a command's output."""
    return [
        {
            host: {name: int(count) for name, count in re.findall(r"(\w+)=(\d+)", counts)}
            for host, counts in re.findall(r"(?m)^(\S+) +: (ok=.*)", run)
        }
        for run in output.split("PLAY RECAP")[1:]
    ]


def files_in(container: str) -> Files:
    return json.loads(execute(Engine(), container, ["python3", "-c", LIST_FILES]))


def verdict_of(rehearsal: subprocess.CompletedProcess[str]) -> Verdict:
    """Return the verdict that `provision rehearse` has given."""
    if rehearsal.returncode == 0:
        return Verdict.PASSED
    if rehearsal.returncode == _EXIT_NOT_IDEMPOTENT:
        return Verdict.NOT_IDEMPOTENT
    is_locked_out = re.search(r"(?m)^error: .*\block(s|ed)\b.* out\b", rehearsal.stderr)
    return Verdict.LOCKED_OUT if is_locked_out else Verdict.FAILED


@dataclass(frozen=True)
class StandIns:
    """New servers, and the folder of the repository that names them."""

    folder: Path
    port: int
    nodes: Mapping[str, RealNode]
    addresses: Mapping[str, Addresses]

    def packets(self) -> dict[str, int]:
        """Return how many packets each server has received at its addresses."""
        command = ["iptables", "-w", "-nvxL", "ARRIVED", "1"]
        return {
            host: int(execute(Engine(), node.name, command).split()[0])
            for host, node in self.nodes.items()
        }

    def assert_untouched(self) -> None:
        """Fail if a server has received a packet. Then prove that each address would count one."""
        assert self.packets() == dict.fromkeys(self.nodes, 0), "the rehearsal reached a server"
        for host, addresses in self.addresses.items():
            for address in {addresses.public, addresses.private}:
                before = self.packets()[host]
                socket.create_connection((address, self.port), timeout=10).close()
                assert self.packets()[host] > before

    def play(self) -> Outcome:
        """Run the playbook, and run it again with new logins unless it has failed."""
        verdict, runs = self._play_twice()
        files = {host: files_in(node.name) for host, node in self.nodes.items()}
        return Outcome(verdict, runs, files)

    def _play_twice(self) -> tuple[Verdict, list[Recap]]:
        first = self._play()
        if first.returncode:
            return Verdict.FAILED, recaps(first.stdout)
        for addresses in self.addresses.values():  # sshd may still be reloading.
            assert ssh_problem(addresses.public, self.port, retry_for=60) is None
        second = self._play()
        if second.returncode == _EXIT_UNREACHABLE:
            return Verdict.LOCKED_OUT, recaps(first.stdout)
        runs = recaps(first.stdout + second.stdout)
        if second.returncode:
            return Verdict.FAILED, runs
        has_changed = any(counts["changed"] for counts in runs[1].values())
        return Verdict.NOT_IDEMPOTENT if has_changed else Verdict.PASSED, runs

    def _play(self) -> subprocess.CompletedProcess[str]:
        result = provision("play", "site.yml", "-i", "production", folder=self.folder, expect=None)
        print("--- on the servers", result.stdout, result.stderr, sep="\n")
        return result


@contextmanager
def stand_ins(repository: Repository, folder: Path) -> Iterator[StandIns]:
    """Create the servers of a repository, and write it with their addresses."""
    with ExitStack() as stack:
        private_lab, lab = new_lab(folder / "private"), new_lab(folder / "public")
        stack.callback(private_lab.destroy)
        stack.callback(lab.destroy)
        nodes = dict(zip(repository.hosts, lab.grow(len(repository.hosts)), strict=True))
        addresses = {host: Addresses(node.address, node.address) for host, node in nodes.items()}
        if repository.has_private_network:
            private_network = network.ensure(Engine(), private_lab.cluster, print_progress)
            for number, (host, node) in enumerate(nodes.items(), 21):
                private_ip = str(network.subnet_of(private_network)[number])
                private_network.connect(node.name, ipv4_address=private_ip)
                addresses[host] = Addresses(node.address, private_ip)
        for host, node in nodes.items():
            _set_up(node, repository, host, addresses)

        known_hosts = folder / "known_hosts"
        known_hosts.write_text(
            "".join(_host_keys(n, repository.login.port) for n in nodes.values())
        )
        ssh = {
            "ansible_ssh_private_key_file": str(lab.store.private_key),
            "ansible_ssh_common_args": f"-o 'UserKnownHostsFile=\"{known_hosts}\"'",
        }
        repository.write(folder / "repository", addresses, ssh)
        yield StandIns(folder / "repository", repository.login.port, nodes, addresses)


def _set_up(
    node: RealNode, repository: Repository, host: str, addresses: Mapping[str, Addresses]
) -> None:
    # /etc/hosts stands for the name server of production.
    names = [f"{address.public} {name}" for name, address in addresses.items()]
    if repository.has_alias:
        names.append(f"{addresses['db1'].public} {ALIAS}")
    login, own_addresses = repository.login, {addresses[host].public, addresses[host].private}
    arguments = [login.user, login.sudo_password, str(login.port), "\n".join(names), *own_addresses]
    execute(Engine(), node.name, ["sh", "-ec", _SET_UP, "sh", *arguments])


def _host_keys(node: RealNode, port: int) -> str:
    name = node.address if port == 22 else f"[{node.address}]:{port}"
    return "".join(f"{name} {key}\n" for key in node.endpoint.host_keys)
