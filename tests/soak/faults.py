"""Cause machine, network, disk and controller faults on a cluster of container nodes.

Each function causes one fault and returns when the fault is over. Afterwards, the commands that
`provision status` suggests repair the cluster.
"""

import ipaddress
import json
import os
import shutil
import subprocess
import textwrap
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from subprocess import PIPE

from benchmarks.common import delay
from provision.machines import state as states
from provision.machines.docker.network import network_name
from provision.machines.docker.node import volume_names
from tests.soak.cluster import SoakCluster, SoakFailure


@dataclass(frozen=True, slots=True)
class Fault:
    """A fault and its requirements.

    Parameters:
        cause: the function that causes the fault on the node with the given number. Faults of the
            whole cluster ignore the number.
        heals: whether the cluster recovers by itself.
        managers: whether the node must be a manager.
    """

    cause: Callable[[SoakCluster, int], object]
    heals: bool = False
    managers: bool = False


LOST_MACHINE, PRUNED_MACHINE = "one machine and its data lost", "one stopped container pruned"

PAUSE = 60
"""Seconds that a node is paused."""

OUTAGE = 30
"""Seconds that a network or disk fault lasts."""


def power_cut_of_all_machines(soak: SoakCluster, node: int) -> None:
    names = [machine.name for machine in soak.open().nodes]
    _docker("kill", *names)


def lost_machine(soak: SoakCluster, node: int) -> None:
    """Remove a node's container with all its data."""
    name = soak.machine(node)
    _docker("rm", "--force", "--volumes", name)
    _docker("volume", "rm", *volume_names(name))


def pruned_machine(soak: SoakCluster, node: int) -> None:
    """Remove a node's container, but not its volumes."""
    _docker("stop", soak.machine(node))
    _docker("rm", soak.machine(node))


def unattended_reboot(soak: SoakCluster, node: int) -> None:
    _docker("stop", soak.machine(node))
    time.sleep(OUTAGE)
    _docker("start", soak.machine(node))


def paused_machine(soak: SoakCluster, node: int) -> None:
    _docker("pause", soak.machine(node))
    time.sleep(PAUSE)
    _docker("unpause", soak.machine(node))


def changed_address(soak: SoakCluster, node: int) -> None:
    cluster = soak.open()
    assert cluster.subnet is not None
    address = str(ipaddress.ip_network(cluster.subnet)[200 + node])
    network = network_name(soak.name)
    _docker("network", "disconnect", network, soak.machine(node))
    _docker("network", "connect", "--ip", address, network, soak.machine(node))


def cut_between_two_managers(soak: SoakCluster, node: int) -> None:
    """Drop all packets between a node and one manager. Other nodes can reach both."""
    cluster = soak.open()
    name = soak.machine(node)
    peer = next(other for other in cluster.nodes if other.swarm == "manager" and other.name != name)
    _with_rules(soak, node, f"INPUT -s {peer.address} -j DROP", f"OUTPUT -d {peer.address} -j DROP")


def lost_packets(soak: SoakCluster, node: int) -> None:
    """Drop every fifth packet to a node while `bootstrap` runs."""
    loss = "INPUT -m statistic --mode random --probability 0.2 -j DROP"
    _with_rules(soak, node, loss, meanwhile=lambda: soak.run("bootstrap"))


def delayed_packets(soak: SoakCluster, node: int) -> None:
    """Delay connections to a node by 200 ms in each direction while `bootstrap` runs."""
    address = next(n.address for n in soak.open().nodes if n.name == soak.machine(node))
    ports = (22, 2377, 8300)  # SSH, Swarm and Consul; Consul does not listen on 127.0.0.1
    proxy = delay.__file__
    code = Path(proxy).read_text(encoding="utf-8").replace('"127.0.0.1", 0', '"0.0.0.0", 0')
    command = ["docker", "exec", "-i", soak.machine(node), "python3", "-c", code, "200"]
    command += [f"{address}:{port}" for port in ports]
    with subprocess.Popen(command, stdin=PIPE, stdout=PIPE, text=True) as proxies:
        assert proxies.stdout is not None
        rules = [
            f"PREROUTING -t nat -p tcp --dport {port} -j REDIRECT --to-ports {line.strip()}"
            for port, line in zip(ports, proxies.stdout, strict=False)
        ]
        _with_rules(soak, node, *rules, meanwhile=lambda: soak.run("bootstrap"))


def slow_machine(soak: SoakCluster, node: int) -> None:
    """Give a node a tenth of a CPU while `bootstrap` runs."""
    _docker("update", "--cpus", "0.1", soak.machine(node))
    try:
        soak.run("bootstrap")
    finally:
        _docker("update", "--cpus", str(soak.open().shape.cpus), soak.machine(node))


def cut_ssh_during_a_command(soak: SoakCluster, node: int) -> None:
    _disturb(soak, ("bootstrap",), lambda: _cut_ssh(soak, node))


def restarted_sshd_during_a_command(soak: SoakCluster, node: int) -> None:
    _disturb(soak, ("bootstrap",), lambda: _run_on_node(soak, node, "systemctl restart ssh"))


def cut_ssh_during_a_copy(soak: SoakCluster, node: int) -> None:
    """Cut the connection while a file of 200 MB is copied. No partial file may remain."""
    source = soak.folder / "large"
    if not source.exists():
        source.write_bytes(os.urandom(1 << 20) * 200)
    play = _playbook(soak, node, [{"copy": {"src": str(source), "dest": "/root/large/file"}}])
    _run_on_node(soak, node, "rm -rf /root/large; mkdir /root/large")
    running = soak.start("play", str(play))
    time.sleep(soak.durations.get(f"play {play}", 6.0) / 2)
    _cut_ssh(soak, node)
    soak.finish(running)
    soak.run("play", str(play))
    content = _run_on_node(
        soak, node, "ls -A /root/large; stat -c %s /root/large/file; rm -r /root/large"
    )
    if content.split() != ["file", str(source.stat().st_size)]:
        raise SoakFailure(f"after an interrupted and repeated copy, the folder contains {content}")


def full_disk_of_consul(soak: SoakCluster, node: int) -> None:
    """Fill the file system that contains the data of a node's Consul."""
    _run_on_node(
        soak,
        node,
        f"""
        data=/var/lib/consul
        systemctl stop consul
        mkdir -p /root/full
        mount -t tmpfs -o size=$(($(du -sm $data | cut -f1) + 4))m full /root/full
        cp -a $data/. /root/full
        mount --bind /root/full $data
        systemctl start consul
        sleep 5
        dd if=/dev/zero of=$data/filler bs=64k 2>/dev/null
        sleep {OUTAGE}
        rm $data/filler
        state=$(systemctl is-active consul)
        systemctl stop consul
        umount $data
        find $data -mindepth 1 -delete
        cp -a /root/full/. $data
        umount /root/full
        [ $state != active ] || systemctl start consul
        """,
    )


def full_disk_of_the_controller(soak: SoakCluster, node: int) -> None:
    """Run `up` while the state's disk is full, then free space and run `up` and `bootstrap`."""
    state = soak.open().store.directory
    script = f"""
        set -e
        copy=$(mktemp -d)
        cp -a {state}/. $copy
        mount -t tmpfs -o size=$(($(du -sm $copy | cut -f1) + 4))m full {state}
        cp -a $copy/. {state}
        rm -r $copy
        dd if=/dev/zero of={state}/filler bs=4k 2>/dev/null || true
        "$@" up && exit 9
        rm {state}/filler
        "$@" up
        "$@" bootstrap
    """
    command = ["unshare", "--map-root-user", "--mount", "sh", "-c", script, "sh", *soak.command]
    soak.execute(command)


def read_only_configuration(soak: SoakCluster, node: int) -> None:
    """Make a node's /etc read-only, and check that `bootstrap` fails to change it."""
    _run_on_node(
        soak,
        node,
        "echo '# changed' >>/etc/consul.d/consul.hcl; "
        "mount --bind /etc /etc; mount -o remount,bind,ro /etc",
    )
    try:
        if soak.finish(soak.start("bootstrap"))[0] == 0:
            raise SoakFailure("bootstrap succeeded although it could not write the configuration")
    finally:
        _run_on_node(soak, node, "umount --lazy /etc")


def missing_name_server(soak: SoakCluster, node: int) -> None:
    """Run `up` and `bootstrap` while a node cannot resolve names."""
    _run_on_node(
        soak,
        node,
        "cp /etc/resolv.conf /root/resolv.conf; echo nameserver 192.0.2.1 >/etc/resolv.conf",
    )
    try:
        soak.run("up")
        soak.run("bootstrap")
    finally:
        _run_on_node(soak, node, "cat /root/resolv.conf >/etc/resolv.conf; rm /root/resolv.conf")


def held_apt_lock(soak: SoakCluster, node: int) -> None:
    """Install a package while another process holds dpkg's locks for 20 seconds."""
    hold = "import fcntl,time; f=open('/var/lib/dpkg/lock-frontend','w'); fcntl.lockf(f,2); "
    _run_on_node(soak, node, f'python3 -c "{hold}time.sleep(20)" >/dev/null 2>&1 &')
    _install_package(soak, node)


def interrupted_dpkg(soak: SoakCluster, node: int) -> None:
    """Kill dpkg while it configures a package, then install another one."""
    _run_on_node(
        soak,
        node,
        r"""
        cd $(mktemp -d); mkdir -p slow/DEBIAN
        printf 'Package: soak-slow\nVersion: 1\nArchitecture: all\nMaintainer: soak\n' \
            >slow/DEBIAN/control
        printf 'Description: slow\n' >>slow/DEBIAN/control
        printf '#!/bin/sh\n[ -e /root/soak-quick ] || sleep 600\n' >slow/DEBIAN/postinst
        chmod 755 slow/DEBIAN/postinst
        dpkg-deb --build slow >/dev/null
        rm -f /root/soak-quick
        dpkg -i slow.deb >/dev/null 2>&1 & sleep 3
        kill -KILL $!
        pkill -f '[s]oak-slow.postinst'
        touch /root/soak-quick
        """,
    )
    _install_package(soak, node)
    _run_on_node(soak, node, "dpkg --purge soak-slow; rm /root/soak-quick")


def failing_mirror(soak: SoakCluster, node: int) -> None:
    """Install a package from a mirror that answers only after a while."""
    _run_on_node(
        soak,
        node,
        r"""
        mkdir -p /root/mirror/soak-mirrored/DEBIAN /root/apt
        cd /root/mirror
        printf 'Package: soak-mirrored\nVersion: 1\nArchitecture: all\nMaintainer: soak\n' >index
        printf 'Description: empty\n' >>index
        cp index soak-mirrored/DEBIAN/control
        dpkg-deb --build soak-mirrored >/dev/null
        file=soak-mirrored.deb
        printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n' $file $(stat -c %s $file) \
            $(sha256sum $file | cut -d' ' -f1) | cat index - >Packages
        mv /etc/apt/sources.list* /root/apt
        echo 'deb [trusted=yes] http://127.0.0.1:8099/ ./' >/etc/apt/sources.list
        """,
    )
    package = {"name": "soak-mirrored", "update_cache": True}
    play = _playbook(soak, node, [{"apt": package}, {"apt": {**package, "state": "absent"}}])
    serve = "cd /root/mirror; python3 -m http.server 8099 >/dev/null 2>&1 & echo $! >/root/server"
    try:
        _disturb(soak, ("play", str(play)), lambda: _run_on_node(soak, node, serve))
    finally:
        _run_on_node(
            soak,
            node,
            "kill $(cat /root/server); rm -r /root/mirror /root/server /etc/apt/sources.list; "
            "mv /root/apt/* /etc/apt; rmdir /root/apt",
        )


def one_silent_host_of_twenty(soak: SoakCluster, node: int) -> None:
    """Run a playbook on twenty hosts, one of which does not answer. The others must complete.

    All hosts are the same node. The last host uses a separate SSH server on another port.
    """
    endpoint = soak.open().endpoints[soak.machine(node)]
    hosts = {
        f"host-{number}": {"ansible_host": endpoint.address, "ansible_port": 22}
        for number in range(1, 21)
    }
    hosts["host-20"]["ansible_port"] = 2299
    login = {
        "ansible_user": endpoint.user,
        "ansible_ssh_private_key_file": str(endpoint.key_file),
        "ansible_ssh_common_args": "-o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null",
        "ansible_ssh_timeout": 5,
    }
    inventory = soak.folder / "twenty.yml"
    inventory.write_text(json.dumps({"all": {"hosts": hosts, "vars": login}}))
    play = soak.folder / "twenty-play.yml"
    tasks = [{"command": "true"}]
    play.write_text(json.dumps([{"hosts": "all", "gather_facts": False, "tasks": tasks}]))
    arguments = ("play", "-i", str(inventory), str(play))
    rule = "INPUT -p tcp --dport 2299 -j DROP"
    _run_on_node(soak, node, f"iptables -w -I {rule}")
    try:
        code, output = soak.finish(soak.start(*arguments))
    finally:
        _run_on_node(soak, node, f"iptables -w -D {rule}")
    if code != 4 or output.count("ok=1 ") != 19:
        raise SoakFailure(
            f"with one unresponsive host, the play ended with exit code {code}\n{output}"
        )
    _run_on_node(soak, node, "/usr/sbin/sshd -p 2299 -o PidFile=/root/sshd")
    try:
        soak.run(*arguments)
    finally:
        _run_on_node(soak, node, "kill $(cat /root/sshd)")


def two_commands_at_once(soak: SoakCluster, node: int) -> None:
    """Run `bootstrap` twice at the same time. One run must succeed and the other be refused."""
    commands = [soak.start("bootstrap"), soak.start("bootstrap")]
    codes = [soak.finish(running)[0] for running in commands]
    if sorted(codes) != [0, 2]:
        raise SoakFailure(f"two concurrent commands ended with exit codes {codes}")


def deleted_state(soak: SoakCluster, node: int) -> None:
    """Delete the state file, then run the `up` command that created the cluster."""
    up = _up_command(soak)
    soak.open().store.state_file.unlink()
    soak.run(*up)


def damaged_state(soak: SoakCluster, node: int) -> None:
    """Truncate the state file, then do what the error suggests."""
    up = _up_command(soak)
    file = soak.open().store.state_file
    file.write_bytes(file.read_bytes()[:700])
    code, output = soak.finish(soak.start("up"))
    if not code or "state.json.damaged" not in output:
        raise SoakFailure("the error for a damaged state does not say what to do")
    file.replace(file.with_suffix(".json.damaged"))
    soak.run(*up)


def state_of_an_older_version(soak: SoakCluster, node: int) -> None:
    """Remove everything from the state that the first version did not write."""
    file = soak.open().store.state_file
    document = json.loads(file.read_text())
    first_keys = ("nodes", "managers", "cpus", "memory", "disk", "subnet", "image", "availability")
    shape = states.load(file.read_text()).shape
    del document["declaration"]
    document["shape"] = {key: shape[key] for key in first_keys}
    for record in document["machines"].values():
        for key in ("published", "jump_hosts"):
            record["endpoint"].pop(key, None)
    file.write_text(json.dumps({**document, "version": 1}))


def hanging_module(soak: SoakCluster, node: int) -> None:
    _run_failing_module(soak, node, "hang", "import time\ntime.sleep(3600)\n", timeout=OUTAGE)


def crashing_module(soak: SoakCluster, node: int) -> None:
    """Run a module whose interpreter crashes with a segmentation fault."""
    _run_failing_module(soak, node, "crash", "import ctypes\nctypes.string_at(0)\n")


def flooding_module(soak: SoakCluster, node: int) -> None:
    """Run a module that prints 500 MB."""
    code = "import sys\nfor _ in range(500):\n    sys.stdout.write('x' * 1000000)\n"
    _run_failing_module(soak, node, "flood", code)


def binary_module(soak: SoakCluster, node: int) -> None:
    """Run a module that prints random bytes."""
    code = "import os, sys\nsys.stdout.buffer.write(os.urandom(1000000))\n"
    _run_failing_module(soak, node, "binary", code)


def failed_join(soak: SoakCluster, node: int) -> None:
    """Make a node leave the swarm and rejoin, but block the managers' connections to it.

    The node then has an ID and the state "error", and the swarm lists it as down.
    """
    cluster = soak.open()
    manager = next(
        candidate
        for candidate in cluster.nodes
        if candidate.swarm == "manager" and candidate.name != soak.machine(node)
    )
    _run_on_node(soak, node, "docker swarm leave --force")
    token = soak.on(int(manager.name.rpartition("-")[2]), "docker swarm join-token -q manager")
    _run_on_node(
        soak,
        node,
        f"""
        iptables -w -I INPUT -p tcp --dport 2377 -j DROP
        iptables -w -I OUTPUT -p tcp --dport 2377 -j DROP
        docker swarm join --token {token.strip()} {manager.address}:2377 >/dev/null 2>&1
        iptables -w -D OUTPUT -p tcp --dport 2377 -j DROP
        for second in $(seq 120); do
            [ "$(docker info --format '{{{{.Swarm.LocalNodeState}}}}')" != error ] || break
            sleep 1
        done
        iptables -w -D INPUT -p tcp --dport 2377 -j DROP
        """,
    )


def _shell_fault(script: str) -> Callable[[SoakCluster, int], object]:
    """Return a function that causes a fault by running a shell script on the node."""
    return lambda soak, node: _run_on_node(soak, node, script, check=False)


DAMAGED_RAFT = """
systemctl stop docker.socket docker
truncate -s 5000 /var/lib/docker/swarm/raft/wal-v3-encrypted/*.wal
systemctl start docker
"""
LOST_CONSUL_DATA = """
systemctl stop consul
rm -rf /var/lib/consul/*
systemctl start consul
"""

FAULTS: Mapping[str, Fault] = {
    "power cut of all machines at once": Fault(power_cut_of_all_machines),
    "power cut of one machine": Fault(lambda soak, node: _docker("kill", soak.machine(node))),
    LOST_MACHINE: Fault(lost_machine),
    PRUNED_MACHINE: Fault(pruned_machine),
    "unattended reboot of one machine": Fault(unattended_reboot, heals=True),
    "one machine paused for a minute": Fault(paused_machine, heals=True),
    "address of one machine changed": Fault(changed_address),
    "two managers cut off from each other": Fault(
        cut_between_two_managers, heals=True, managers=True
    ),
    "every fifth packet lost during a command": Fault(lost_packets, heals=True),
    "connections to one machine delayed by 200 ms": Fault(delayed_packets, heals=True),
    "one machine ten times slower than the others": Fault(slow_machine, heals=True),
    "SSH connections cut during a command": Fault(cut_ssh_during_a_command),
    "SSH connection cut while a file is copied": Fault(cut_ssh_during_a_copy),
    "sshd restarted during a command": Fault(restarted_sshd_during_a_command),
    "sshd stopped": Fault(_shell_fault("systemctl stop ssh")),
    "Docker Engine stopped": Fault(_shell_fault("systemctl stop docker.socket docker")),
    "Consul stopped": Fault(_shell_fault("systemctl stop consul")),
    "Consul's data lost on one node": Fault(_shell_fault(LOST_CONSUL_DATA)),
    "a manager's data damaged": Fault(_shell_fault(DAMAGED_RAFT), managers=True),
    "one node left the swarm": Fault(_shell_fault("docker swarm leave --force")),
    "a manager's join failed halfway": Fault(failed_join, managers=True),
    "disk full where Consul keeps its data": Fault(full_disk_of_consul),
    "disk of the controller full": Fault(full_disk_of_the_controller),
    "read-only file system on one node": Fault(read_only_configuration),
    "name server gone on one node": Fault(missing_name_server),
    "apt's lock held by another process": Fault(held_apt_lock),
    "dpkg killed while it configures a package": Fault(interrupted_dpkg),
    "package mirror failing and returning": Fault(failing_mirror),
    "one host of twenty silent": Fault(one_silent_host_of_twenty),
    "two commands on one cluster at once": Fault(two_commands_at_once),
    "state file deleted": Fault(deleted_state),
    "state file damaged": Fault(damaged_state),
    "state file of an older version": Fault(state_of_an_older_version),
    "module that hangs": Fault(hanging_module),
    "module that crashes its interpreter": Fault(crashing_module),
    "module that prints 500 MB": Fault(flooding_module),
    "module that prints binary data": Fault(binary_module),
}
"""All faults by their names in plans and results."""


def _up_command(soak: SoakCluster) -> list[str]:
    """Return the command that creates the cluster with its current size."""
    shape = soak.open().shape
    options = {
        "nodes": shape.nodes,
        "managers": shape.managers,
        "cpus": shape.cpus,
        "memory": shape.memory,
        "driver": "docker",
    }
    return ["up", *(word for name, value in options.items() for word in (f"--{name}", str(value)))]


def _run_failing_module(
    soak: SoakCluster, node: int, name: str, code: str, timeout: int = 20
) -> None:
    """Run a module that fails. Its task has to fail, and the next task has to succeed."""
    library = soak.folder / "library"
    library.mkdir(exist_ok=True)
    (library / f"soak_{name}.py").write_text(f"#!/usr/bin/python3\n{code}")
    tasks = [
        {f"soak_{name}": {}, "timeout": timeout, "ignore_errors": True, "register": "bad"},
        {"command": "true"},
        {"assert": {"that": "bad is failed"}},
    ]
    soak.run("play", str(_playbook(soak, node, tasks)))


def _install_package(soak: SoakCluster, node: int) -> None:
    """Build a package on the node with a playbook, install it, and remove it again."""
    control = "Package: soak-empty\nVersion: 1\nArchitecture: all\nMaintainer: soak\n"
    tasks = [
        {"file": {"path": "/root/soak-empty/DEBIAN", "state": "directory", "mode": "0755"}},
        {
            "copy": {
                "content": f"{control}Description: empty\n",
                "dest": "/root/soak-empty/DEBIAN/control",
            }
        },
        {"command": "dpkg-deb --build /root/soak-empty /root/soak-empty.deb"},
        {"apt": {"deb": "/root/soak-empty.deb"}},
        {"apt": {"name": "soak-empty", "state": "absent"}},
    ]
    soak.run("play", str(_playbook(soak, node, tasks)))


def _playbook(soak: SoakCluster, node: int, tasks: Sequence[object]) -> Path:
    path = soak.folder / "fault.yml"
    play = {"hosts": soak.machine(node), "gather_facts": False, "become": True, "tasks": tasks}
    path.write_text(json.dumps([play]))
    return path


def _disturb(soak: SoakCluster, arguments: tuple[str, ...], disturb: Callable[[], object]) -> None:
    """Call ``disturb`` halfway through a command. If the command fails, run it again."""
    running = soak.start(*arguments)
    time.sleep(soak.durations.get(" ".join(arguments), 6.0) / 2)
    disturb()
    if soak.finish(running)[0]:
        soak.run(*arguments)


def _cut_ssh(soak: SoakCluster, node: int) -> None:
    """Kill the processes that serve SSH connections of root, if there are any."""
    _run_on_node(soak, node, "pkill -KILL -f '[s]shd(-session)?: root'", check=False)


def _with_rules(
    soak: SoakCluster, node: int, *rules: str, meanwhile: Callable[[], object] | None = None
) -> None:
    """Add rules to a node's packet filter for some time, or while a function runs."""
    _run_on_node(soak, node, "; ".join(f"iptables -w -I {rule}" for rule in rules))
    try:
        (meanwhile or (lambda: time.sleep(OUTAGE)))()
    finally:
        _run_on_node(soak, node, "; ".join(f"iptables -w -D {rule}" for rule in rules))


def _run_on_node(soak: SoakCluster, node: int, script: str, *, check: bool = True) -> str:
    """Run a shell script on a node without using SSH."""
    script = textwrap.dedent(script)
    return _docker("exec", soak.machine(node), "sh", "-c", script, check=check)


def _docker(*arguments: str, check: bool = True) -> str:
    docker = shutil.which("docker") or "docker"
    result = subprocess.run([docker, *arguments], capture_output=True, text=True, timeout=600)
    if check and result.returncode:
        raise RuntimeError(f"the fault could not be caused: {arguments}: {result.stderr.strip()}")
    return result.stdout
