"""Create, restart, damage, repair and remove nodes on a real Docker Engine."""

import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import docker
import pytest

from provision.errors import MachineError, UsageError
from provision.machines import capabilities, subnets
from provision.machines.docker import network as docker_network
from provision.machines.docker.driver import DockerDriver
from provision.machines.docker.network import network_name
from provision.machines.docker.node import volume_names
from provision.machines.driver import ClusterSpec, MachineSpec, MachineState
from tests.integration.conftest import START_DOCKER, Lab, image_with_docker, new_lab

pytestmark = pytest.mark.node


def ssh(config: Path, node: str, command: str, timeout: float = 120) -> str:
    """Run a command with OpenSSH from outside the cluster's directory."""
    result = subprocess.run(
        ["ssh", "-F", str(config), "-o", "BatchMode=yes", node, command],
        cwd="/",
        capture_output=True,
        text=True,
        timeout=timeout,
    )
    assert result.returncode == 0, result.stderr + result.stdout
    return result.stdout


def ignore_progress(_machine: str, _line: str) -> None:
    pass


def prepare(lab: Any, *specs: MachineSpec) -> ClusterSpec:
    lab.driver.prepare(lab.cluster, specs, ignore_progress)
    return lab.cluster


@pytest.fixture(scope="module")
def shared_lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """Provide a cluster with one node. Each test must leave the node running."""
    lab = new_lab(tmp_path_factory.mktemp("shared"))
    try:
        lab.grow(1)
        yield lab
    finally:
        lab.destroy()


def test_nodes_created_in_parallel_accept_plain_ssh(fresh_lab: Any) -> None:
    started = time.monotonic()
    nodes = fresh_lab.grow(3)
    print(f"three nodes in {time.monotonic() - started:.1f} s")
    for node in nodes:
        assert ssh(fresh_lab.store.ssh_config, node.name, "hostname").strip() == node.name
    machine_ids = {
        ssh(fresh_lab.store.ssh_config, node.name, "cat /etc/machine-id") for node in nodes
    }
    assert len(machine_ids) == 3
    keys = {key for node in nodes for key in node.endpoint.host_keys}
    assert len(keys) == 9, "each node has three host keys of its own"
    machines = fresh_lab.driver.machines(fresh_lab.cluster)
    assert [machine.index for machine in machines] == [1, 2, 3]
    assert {machine.state for machine in machines} == {MachineState.RUNNING}
    assert {machine.memory for machine in machines} == {1024}
    subnet = fresh_lab.driver.subnet(fresh_lab.cluster)
    assert [node.address.rpartition(".")[2] for node in nodes] == ["11", "12", "13"]
    assert all(node.address.startswith(subnet.rpartition(".")[0]) for node in nodes)


def test_cpu_and_memory_limits_apply_inside_a_node(fresh_lab: Any) -> None:
    spec = MachineSpec(fresh_lab.spec(1).name, 1, cpus=0.5, memory=512)
    cluster = prepare(fresh_lab, spec)
    fresh_lab.driver.create(cluster, spec, ignore_progress)
    container = docker.from_env().containers.get(spec.name)
    read_limits = (
        "cat /sys/fs/cgroup/memory/memory.limit_in_bytes /sys/fs/cgroup/memory.max;"
        "cat /sys/fs/cgroup/cpu/cpu.cfs_quota_us /sys/fs/cgroup/cpu.max"
    )
    raw_output: Any = container.exec_run(["sh", "-c", f"({read_limits}) 2>/dev/null"]).output
    output = raw_output.decode()
    memory, quota = output.splitlines()[:2]
    assert int(memory) == 512 * 1024 * 1024
    assert int(quota.split()[0]) == 50_000


def test_a_node_cannot_set_the_hosts_clock(shared_lab: Any) -> None:
    """Even setting the time zone can change the clock; see "warping" in settimeofday(2)."""
    (node,) = shared_lab.nodes
    image = docker.from_env().containers.get(node.name).image
    assert image is not None
    output = ssh(
        shared_lab.store.ssh_config, node.name, "date -s now 2>&1 || grep CapBnd /proc/1/status"
    )
    assert "cannot set date: Operation not permitted" in output
    assert not int(output.split()[-1], 16) >> capabilities.NAMES.index("SYS_TIME") & 1
    # A privileged node has the capability, so only the seccomp filter protects the clock.
    with pytest.raises(
        docker.errors.ContainerError, match="cannot set date: Operation not permitted"
    ):
        docker.from_env().containers.run(
            image,
            entrypoint=["date", "-s", "now"],
            remove=True,
            cap_add=["SYS_TIME"],
            security_opt=[f"seccomp={capabilities.seccomp_profile().read_text()}"],
        )


def test_a_node_can_write_only_its_own_kernel_settings(shared_lab: Any) -> None:
    """This test writes nothing. `make test-ordinary` tries that, on privileged nodes in a VM."""
    (node,) = shared_lab.nodes
    script = "find /proc/sys /proc/irq /sys/kernel/mm /sys/module -type f -writable"
    paths = ssh(shared_lab.store.ssh_config, node.name, script).split()
    own = r"/proc/sys/(net/|fs/mqueue/|kernel/(hostname|domainname|msg|sem|shm))"
    assert [path for path in paths if not re.match(own, path)] == []
    assert {"/proc/sys/net/ipv4/ip_forward", "/proc/sys/kernel/shmmax"} <= set(paths)


def test_a_node_leaves_binfmt_misc_alone(shared_lab: Any) -> None:
    (node,) = shared_lab.nodes
    script = "systemctl is-enabled systemd-binfmt; grep binfmt_misc /proc/mounts || true"
    assert ssh(shared_lab.store.ssh_config, node.name, script) == "masked\n"


def test_a_lingering_user_gets_a_service_manager(shared_lab: Any) -> None:
    (node,) = shared_lab.nodes
    script = (
        "loginctl enable-linger provision && systemctl start user@60900"
        " && systemctl is-active user@60900 && loginctl disable-linger provision"
    )
    assert ssh(shared_lab.store.ssh_config, node.name, script) == "active\n"


def test_a_user_namespace_in_a_node_can_mount_proc(shared_lab: Any) -> None:
    (node,) = shared_lab.nodes
    ssh(shared_lab.store.ssh_config, node.name, "unshare -r --pid --fork --mount-proc true")


def test_a_restarted_node_keeps_its_address_identity_and_data(shared_lab: Any) -> None:
    (node,) = shared_lab.nodes
    config = shared_lab.store.ssh_config
    machine_id = ssh(
        config, node.name, "echo kept > /root/f; echo kept > /var/lib/docker/f; cat /etc/machine-id"
    )
    ssh(config, node.name, "echo 192.0.2.7 elsewhere >> /etc/hosts")
    for kill in (False, True):
        shared_lab.driver.stop(shared_lab.cluster, node.name, kill=kill)
        (machine,) = shared_lab.driver.machines(shared_lab.cluster)
        assert machine.state is MachineState.STOPPED
        with pytest.raises(MachineError, match="exited"):
            shared_lab.driver.endpoint(shared_lab.cluster, node.name)
        endpoint = shared_lab.driver.start(shared_lab.cluster, node.name)
        assert endpoint == node.endpoint
        files = ssh(config, node.name, "cat /etc/machine-id /root/f /var/lib/docker/f")
        assert files.split() == [machine_id.strip(), "kept", "kept"]
        assert "elsewhere" in ssh(config, node.name, "cat /etc/hosts")
        create_cgroup = "/sys/fs/cgroup; [ ! -d memory ] || cd memory; mkdir probe && rmdir probe"
        ssh(config, node.name, f"cd {create_cgroup}")


def test_a_rebooted_node_starts_again(shared_lab: Any) -> None:
    (node,) = shared_lab.nodes
    ssh(shared_lab.store.ssh_config, node.name, "systemd-run --on-active=1 systemctl reboot")
    container = docker.from_env().containers.get(node.name)
    first_start = container.attrs["State"]["StartedAt"]
    deadline = time.monotonic() + 180
    while container.attrs["State"]["StartedAt"] == first_start or container.status != "running":
        assert time.monotonic() < deadline, "the node did not start again"
        time.sleep(0.2)
        container.reload()
    shared_lab.driver.create(shared_lab.cluster, shared_lab.spec(1), ignore_progress)
    assert ssh(shared_lab.store.ssh_config, node.name, "hostname").strip() == node.name


def test_creating_a_node_twice_changes_nothing(shared_lab: Any) -> None:
    (node,) = shared_lab.nodes
    container = docker.from_env().containers.get(node.name)
    assert (
        shared_lab.driver.create(shared_lab.cluster, shared_lab.spec(1), ignore_progress)
        == node.endpoint
    )
    same_container = docker.from_env().containers.get(node.name)
    assert same_container.attrs["State"]["StartedAt"] == container.attrs["State"]["StartedAt"]
    assert shared_lab.driver.endpoint(shared_lab.cluster, node.name) == node.endpoint


@pytest.mark.parametrize("damage", ["never started", "stopped", "ssh stopped", "container lost"])
def test_create_completes_an_unfinished_machine(
    fresh_lab: Any, engine: docker.DockerClient, damage: str
) -> None:
    (node,) = fresh_lab.grow(1)
    container = engine.containers.get(node.name)
    if damage == "never started":
        attrs = container.attrs
        container.remove(force=True)
        engine.containers.create(
            attrs["Config"]["Image"], name=node.name, labels=attrs["Config"]["Labels"]
        )
        (machine,) = fresh_lab.driver.machines(fresh_lab.cluster)
        assert machine.state is MachineState.BROKEN
    elif damage == "stopped":
        container.kill()
    elif damage == "ssh stopped":
        container.exec_run("systemctl disable --now ssh")
    else:
        container.remove(force=True)
    endpoint = fresh_lab.driver.create(fresh_lab.cluster, fresh_lab.spec(1), ignore_progress)
    assert endpoint.address == node.address
    fresh_lab.nodes[0] = type(node)(node.name, endpoint, node.store)
    fresh_lab.write_ssh_files()
    assert ssh(fresh_lab.store.ssh_config, node.name, "hostname").strip() == node.name


def test_a_node_keeps_its_address_when_its_network_is_recreated(
    shared_lab: Any, engine: docker.DockerClient
) -> None:
    (node,) = shared_lab.nodes
    engine.containers.get(node.name).stop()
    engine.networks.get(network_name(shared_lab.store.name)).remove()
    shared_lab.driver.prepare(shared_lab.cluster, [shared_lab.spec(1)], ignore_progress)
    endpoint = shared_lab.driver.create(shared_lab.cluster, shared_lab.spec(1), ignore_progress)
    assert endpoint == node.endpoint


def test_start_restores_the_address_of_a_node_after_it_was_changed(
    shared_lab: Any, engine: docker.DockerClient
) -> None:
    (node,) = shared_lab.nodes
    network = engine.networks.get(network_name(shared_lab.store.name))
    free_address = subnets.address(docker_network.subnet_of(network), 77)
    network.disconnect(node.name)
    network.connect(node.name, ipv4_address=free_address)
    assert shared_lab.driver.start(shared_lab.cluster, node.name) == node.endpoint


def test_a_failed_boot_reports_the_node_and_its_last_log_lines(
    fresh_lab: Any, engine: docker.DockerClient
) -> None:
    spec = fresh_lab.spec(1)
    prepare(fresh_lab, spec)
    image = fresh_lab.driver._images.name(None)
    broken_image = f"provision-node:broken-{os.getpid()}"
    container = engine.containers.create(image, entrypoint=["/bin/true"])
    try:
        container.start()
        container.wait()
        container.commit(
            *broken_image.split(":"),
            changes='ENTRYPOINT ["sh","-c","echo simulated failure; exit 3"]',
        )
        broken_spec = MachineSpec(spec.name, 1, cpus=1, memory=512, image=broken_image)
        with pytest.raises(MachineError, match="did not boot") as caught:
            fresh_lab.driver.create(fresh_lab.cluster, broken_spec, ignore_progress)
        assert caught.value.host == spec.name
        assert "simulated failure" in (caught.value.hint or "")
        fresh_lab.driver.destroy(fresh_lab.cluster, spec.name)
    finally:
        container.remove(force=True)
        engine.images.remove(broken_image, force=True)


@pytest.mark.parametrize("kind", ["container", "volume", "network"])
def test_resources_that_provision_did_not_create_are_refused_and_kept(
    fresh_lab: Any, engine: docker.DockerClient, kind: str
) -> None:
    spec = fresh_lab.spec(1)
    resource: Any
    if kind == "container":
        prepare(fresh_lab)
        resource = engine.containers.create(fresh_lab.driver._images.name(None), name=spec.name)
    elif kind == "volume":
        resource = engine.volumes.create(volume_names(spec.name)[0])
    else:
        resource = engine.networks.create(network_name(fresh_lab.store.name))
    try:
        with pytest.raises(UsageError, match="did not create"):
            fresh_lab.driver.prepare(fresh_lab.cluster, [spec], ignore_progress)
        if kind != "network":
            with pytest.raises(UsageError, match="did not create"):
                fresh_lab.driver.create(fresh_lab.cluster, spec, ignore_progress)
            with pytest.raises(UsageError, match="did not create"):
                fresh_lab.driver.destroy(fresh_lab.cluster, spec.name)
        resource.reload()
    finally:
        resource.remove()


def test_destroy_refuses_a_machine_of_another_cluster(shared_lab: Any, tmp_path: Path) -> None:
    (node,) = shared_lab.nodes
    cluster = shared_lab.cluster
    other_cluster = ClusterSpec("other", tmp_path, cluster.public_key, cluster.private_key)
    with pytest.raises(UsageError, match=f"belongs to cluster {cluster.name}"):
        shared_lab.driver.destroy(other_cluster, node.name)


def test_prepare_refuses_a_subnet_that_overlaps_another_network(
    fresh_lab: Any, engine: docker.DockerClient
) -> None:
    bridge = engine.networks.get("bridge").attrs["IPAM"]["Config"][0]["Subnet"]
    cluster = fresh_lab.cluster
    overlapping = ClusterSpec(
        cluster.name, cluster.directory, cluster.public_key, cluster.private_key, subnet=bridge
    )
    with pytest.raises(UsageError, match=r"overlaps with .*bridge"):
        fresh_lab.driver.prepare(overlapping, [fresh_lab.spec(1)], ignore_progress)
    assert fresh_lab.driver.subnet(cluster) is None, "a network was created"


def test_prepare_skips_a_subnet_that_another_cluster_takes_meanwhile(
    fresh_lab: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Two clusters that are created at the same time may choose the same free subnet."""
    # The clusters of other tests can take any real candidate, but never these.
    first, second = map(subnets.parse, ("192.168.123.0/24", "192.168.124.0/24"))
    monkeypatch.setattr(subnets, "candidates", lambda name: iter([first, second]))
    client = docker.from_env()
    other_network = client.networks.create(
        f"{fresh_lab.store.name}-other",
        ipam=docker.types.IPAMConfig(pool_configs=[docker.types.IPAMPool(subnet=str(first))]),
    )
    try:
        monkeypatch.setattr(docker_network, "_used_networks", lambda engine: {})
        prepare(fresh_lab, fresh_lab.spec(1))
        assert fresh_lab.driver.subnet(fresh_lab.cluster) == str(second)
    finally:
        other_network.remove()


def test_prepare_refuses_more_memory_than_the_host_has(fresh_lab: Any) -> None:
    spec = MachineSpec(fresh_lab.spec(1).name, 1, memory=10_000_000)
    with pytest.raises(UsageError, match=r"10000000 MiB.*this host has"):
        fresh_lab.driver.prepare(fresh_lab.cluster, [spec], ignore_progress)
    assert fresh_lab.driver.subnet(fresh_lab.cluster) is None, "a network was created"


def test_destroy_and_cleanup_remove_everything_of_a_cluster(
    fresh_lab: Any, engine: docker.DockerClient
) -> None:
    nodes = fresh_lab.grow(2)
    name, destroy = fresh_lab.store.name, fresh_lab.driver.destroy
    fresh_lab.driver.cleanup(fresh_lab.cluster)
    assert engine.networks.list(names=[network_name(name)]), "a network in use was removed"
    with ThreadPoolExecutor() as pool:  # A rerun can overlap with a killed command.
        for _ in range(2):
            list(pool.map(lambda node: destroy(fresh_lab.cluster, node.name), 2 * nodes))
    fresh_lab.driver.cleanup(fresh_lab.cluster)
    label: dict[str, Any] = {"label": f"provision.cluster={name}"}
    assert engine.containers.list(all=True, filters=label) == []
    assert engine.volumes.list(filters=label) == []
    assert engine.networks.list(filters=label) == []
    assert not [volume.name for volume in engine.volumes.list() if volume.name.startswith(name)]


_CREATE = """
import sys
from pathlib import Path
from provision.machines import subnets
from provision.machines.docker import network as docker_network
from provision.machines.docker.driver import DockerDriver
from provision.machines.driver import ClusterSpec, MachineSpec
from provision.machines.store import ClusterStore
store = ClusterStore(Path(sys.argv[1]), sys.argv[2])
cluster = ClusterSpec(store.name, store.directory, store.ensure_keypair(), store.private_key)
spec = MachineSpec(store.name + "-1", 1, cpus=1, memory=512)
progress = lambda machine, line: print(line, flush=True)
driver = DockerDriver()
driver.prepare(cluster, [spec], progress)
print("prepared", flush=True)
driver.create(cluster, spec, progress)
"""


@pytest.mark.parametrize("delay", [0.0, 0.15, 0.4, 0.8])
def test_create_completes_a_killed_creation(
    fresh_lab: Any, engine: docker.DockerClient, delay: float
) -> None:
    store = fresh_lab.store
    root = store.directory.parent.parent
    command = [sys.executable, "-c", _CREATE, str(root), store.name]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        assert any(line.strip() == "prepared" for line in process.stdout)
        time.sleep(delay)
        process.send_signal(signal.SIGKILL)
    (node,) = fresh_lab.grow(1)
    assert ssh(store.ssh_config, node.name, "systemctl is-system-running").strip() == "running"


def test_privileged_mode_is_detected_by_trying_it(
    fresh_lab: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    """If the Engine's capabilities are unknown and --privileged fails, the node still starts."""
    from provision.machines.docker import node as docker_node

    monkeypatch.setattr(docker_node, "_can_be_privileged", lambda engine: True)
    monkeypatch.setattr(docker_node, "_privileged_works", {})
    (node,) = fresh_lab.grow(1)
    assert ssh(fresh_lab.store.ssh_config, node.name, "hostname").strip() == node.name
    assert list(docker_node._privileged_works.values()) in ([True], [False])


def test_the_driver_refuses_unknown_options() -> None:
    with pytest.raises(UsageError, match="no option 'priviledged'") as caught:
        DockerDriver({"priviledged": "no"})
    assert "privileged" in (caught.value.hint or "")
    with pytest.raises(UsageError, match="'maybe'"):
        DockerDriver({"privileged": "maybe"})


def test_containers_run_inside_a_node(fresh_lab: Any) -> None:
    (node,) = fresh_lab.grow(1, image=image_with_docker())
    config = fresh_lab.store.ssh_config
    ssh(config, node.name, START_DOCKER)
    ssh(
        config,
        node.name,
        "mkdir -p /root/i/bin && cp /bin/busybox /root/i/bin/ && ln -s busybox /root/i/bin/sh "
        "&& tar -C /root/i -c . | docker import - tiny:1",
    )
    run = "docker run --rm --memory 64m tiny:1 /bin/busybox"
    assert ssh(config, node.name, f"{run} echo from inside").strip() == "from inside"
    nameserver = ssh(config, node.name, "sed -n 's/^nameserver //p' /etc/resolv.conf").split()[0]
    assert nameserver in ssh(config, node.name, f"{run} cat /etc/resolv.conf")
