"""The vagrant driver, with fake Vagrant and libvirt commands."""

import fcntl
import json
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from provision.cli.app import run
from provision.errors import MachineError, UsageError
from provision.machines.driver import ClusterSpec, MachineSpec, MachineState
from provision.machines.vagrant import driver as vagrant_module
from provision.machines.vagrant import survivors
from provision.machines.vagrant.driver import VagrantDriver
from provision.machines.vagrant.options import docker_part
from provision.machines.vagrant.shape import ShapeFolder, mark
from tests.unit.machines.fake_vagrant import Fakes, box_list, status
from tests.waiting import eventually

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIexample"
UP = f"""\
Bringing machine 'lab-node-1' up with 'libvirt' provider...
==> lab-node-1: Starting domain.
==> lab-node-1: Waiting for domain to get an IP address...
    lab-node-1: SSH address: 192.168.121.5:22
==> lab-node-1: Running provisioner: identity (shell)...
    lab-node-1: provision-host-key {KEY}
"""


@pytest.fixture
def cluster(tmp_path: Path) -> ClusterSpec:
    directory = tmp_path / "lab"
    directory.mkdir()
    return ClusterSpec("lab", directory, "ssh-ed25519 PUBLIC lab", directory / "id_ed25519")


@pytest.fixture
def fakes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Fakes:
    """Create a fake Vagrant and libvirt, which work and have no machines."""
    folder = tmp_path / "bin"
    folder.mkdir()
    fakes = Fakes(folder)
    fakes.install("vagrant", "virsh", "dnsmasq", "qemu-system-x86_64")
    fakes.answer("vagrant plugin list", "vagrant-libvirt (0.11.2, system)\n")
    fakes.answer("vagrant status", status(lab_node_1="not_created"))
    fakes.answer("vagrant box list", box_list("libvirt", "provision/debian-bookworm"))
    fakes.answer("vagrant up", UP)
    fakes.answer("virsh -c qemu:///system version", "QEMU\n")
    monkeypatch.setenv("PATH", str(folder))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr("provision.machines.subnets.host_routes", dict)
    return fakes


@pytest.fixture
def sshd(monkeypatch: pytest.MonkeyPatch) -> Iterator[int]:
    """Start a server at 127.0.0.1 that sends an SSH greeting, and yield its port."""
    with socket.create_server(("127.0.0.1", 0)) as server:

        def greet() -> None:
            while True:
                try:
                    connection, _ = server.accept()
                except OSError:  # the test has ended
                    return
                with connection:
                    connection.sendall(b"SSH-2.0-fake\r\n")

        threading.Thread(target=greet, daemon=True).start()
        monkeypatch.setattr(vagrant_module, "_SSH_TIMEOUT", 0)
        monkeypatch.setattr(vagrant_module, "NEW_MACHINE_TIMEOUT", 0.2)
        yield server.getsockname()[1]
        server.shutdown(socket.SHUT_RDWR)


def quiet(_machine: str, _line: str) -> None:
    pass


def virsh_calls(fakes: Fakes) -> list[list[str]]:
    """Return the virsh calls, except the one that checks whether libvirt answers."""
    return [call[3:] for call in fakes.calls("virsh") if call[0] == "-q"]


def prepared_driver(cluster: ClusterSpec, *names: str) -> VagrantDriver:
    driver = VagrantDriver({"provider": "libvirt", "virtualization": "qemu"})
    specs = [MachineSpec(name, index, 1, 512) for index, name in enumerate(names, 1)]
    driver.prepare(cluster, specs, quiet)
    return driver


@pytest.mark.usefixtures("fakes")
def test_the_shape_contains_the_vagrantfiles_settings(cluster: ClusterSpec) -> None:
    driver = prepared_driver(cluster, "lab-node-1", "lab-node-2")
    folder = cluster.directory / "vagrant"
    shape = json.loads((folder / "shape.json").read_text())
    assert (folder / "Vagrantfile").read_text().startswith("# -*- mode: ruby -*-")
    assert shape["public_key"] == cluster.public_key
    assert shape["libvirt"]["driver"] == "qemu"
    assert shape["libvirt"]["mark"] == mark(cluster)
    assert shape["libvirt"]["management_subnet"] != shape["subnet"] == driver.subnet(cluster)
    first, second = shape["machines"]
    assert (first["name"], first["cpus"], first["memory"]) == ("lab-node-1", 1, 512)
    assert first["box"] == "provision/debian-bookworm"
    assert first["address"].endswith(".11")
    assert second["address"].endswith(".12")


@pytest.mark.usefixtures("fakes")
def test_preparing_again_keeps_the_subnet_and_adds_machines(cluster: ClusterSpec) -> None:
    before = prepared_driver(cluster, "lab-node-1").subnet(cluster)
    assert prepared_driver(cluster, "lab-node-1", "lab-node-2").subnet(cluster) == before
    shape = json.loads((cluster.directory / "vagrant" / "shape.json").read_text())
    assert [machine["index"] for machine in shape["machines"]] == [1, 2]


def test_an_existing_machine_keeps_its_box_and_needs_no_image(
    cluster: ClusterSpec, fakes: Fakes
) -> None:
    fakes.answer("vagrant box list", box_list("libvirt", "debian/bookworm64"))
    prepared_driver(cluster, "lab-node-1")
    folder = ShapeFolder(cluster)
    folder.pin("lab-node-1", [KEY])
    fakes.answer("vagrant status", status(lab_node_1="running"))
    fakes.answer("vagrant box list")
    VagrantDriver().prepare(
        cluster, [MachineSpec("lab-node-1", 1, 1, 512, image="gone.box")], quiet
    )
    assert [entry["box"] for entry in folder.read()["machines"]] == ["debian/bookworm64"]


def test_a_machine_keeps_its_size_until_it_is_resized(cluster: ClusterSpec, fakes: Fakes) -> None:
    specs = [MachineSpec(f"lab-node-{index}", index, 1, 768) for index in (1, 2)]
    driver = prepared_driver(cluster, *(spec.name for spec in specs))
    for spec in specs:
        ShapeFolder(cluster).pin(spec.name, [KEY])
    fakes.answer("vagrant status", status(lab_node_1="running", lab_node_2="shutoff"))
    driver.check_resize(cluster, specs)
    driver.prepare(cluster, specs, quiet)
    driver.resize(cluster, specs[1])
    assert [machine.memory for machine in driver.machines(cluster)] == [512, 768]


@pytest.mark.parametrize(
    ("state", "cpus", "memory", "message"),
    [
        ("saved", 1, 768, "is suspended"),
        ("running", 0.5, 768, "cannot have 0.5 CPUs"),
        ("running", 1, 10**8, "this host has"),
    ],
)
def test_an_impossible_resize_is_refused(cluster, fakes, state, cpus, memory, message) -> None:
    driver = prepared_driver(cluster, "lab-node-1")
    fakes.answer("vagrant status", status(lab_node_1=state))
    with pytest.raises(UsageError, match=message):
        driver.check_resize(cluster, [MachineSpec("lab-node-1", 1, cpus, memory)])


def test_a_cluster_without_a_box_releases_its_subnet(cluster: ClusterSpec, fakes: Fakes) -> None:
    driver = VagrantDriver({"provider": "libvirt"})
    with pytest.raises(UsageError, match=r"gone\.qcow2 does not exist"):
        driver.prepare(cluster, [MachineSpec("lab-node-1", 1, image="gone.qcow2", cpus=1)], quiet)
    assert driver.subnet(cluster) is None


@pytest.mark.usefixtures("fakes")
@pytest.mark.parametrize(
    "wrong", [{"cpus": 0.5}, {"memory": 10**8}, {"image": "gone.qcow2"}, {"index": 999}]
)
def test_a_check_refuses_what_preparing_refuses(cluster: ClusterSpec, wrong) -> None:
    driver = VagrantDriver({"provider": "libvirt"})
    specs = [MachineSpec("lab-node-1", **{"index": 1, "cpus": 1, "memory": 512} | wrong)]
    with pytest.raises(UsageError) as early:
        driver.check_prepare(cluster, specs)
    assert not list(cluster.directory.iterdir())
    with pytest.raises(UsageError) as late:
        driver.prepare(cluster, specs, quiet)
    assert early.value.message == late.value.message


@pytest.mark.usefixtures("fakes")
def test_a_replaced_machine_needs_its_image_again(cluster: ClusterSpec) -> None:
    driver = prepared_driver(cluster, "lab-node-1")
    ShapeFolder(cluster).pin("lab-node-1", [KEY])
    specs = [MachineSpec("lab-node-1", 1, 1, 512, image="gone.box")]
    driver.check_prepare(cluster, specs)
    with pytest.raises(UsageError, match="does not exist"):
        driver.check_prepare(cluster, specs, replaced=["lab-node-1"])


def test_create_pins_the_machines_host_keys(cluster: ClusterSpec, fakes: Fakes, sshd: int) -> None:
    fakes.answer(
        "vagrant ssh-config",
        f"Host lab-node-1\n  HostName 127.0.0.1\n  User vagrant\n  Port {sshd}\n",
    )
    driver = prepared_driver(cluster, "lab-node-1")
    lines: list[str] = []
    endpoint = driver.create(
        cluster, MachineSpec("lab-node-1", 1, 1, 512), lambda _, line: lines.append(line)
    )
    assert ["up", "lab-node-1", "--provision", "--provider=libvirt"] in fakes.calls("vagrant")
    assert endpoint.host_keys == (KEY,)
    assert (endpoint.user, endpoint.address, endpoint.port) == ("root", "127.0.0.1", sshd)
    assert endpoint.cluster_address.endswith(".11")
    assert "Starting domain." in lines
    assert not any("provision-host-key" in line for line in lines)


def test_the_login_timeout_can_be_set(cluster: ClusterSpec, fakes: Fakes, sshd: int) -> None:
    fakes.answer("vagrant ssh-config", f"Host x\n  HostName 127.0.0.1\n  Port {sshd}\n")
    assert (
        prepared_driver(cluster, "lab-node-1").endpoint(cluster, "lab-node-1").connect_timeout == 90
    )
    driver = VagrantDriver({"login-timeout": "45"})
    assert driver.endpoint(cluster, "lab-node-1").connect_timeout == 45


def test_a_running_machine_is_not_changed(cluster: ClusterSpec, fakes: Fakes, sshd: int) -> None:
    fakes.answer("vagrant ssh-config", f"Host x\n  HostName 127.0.0.1\n  Port {sshd}\n")
    fakes.answer("vagrant status", status(lab_node_1="running"))
    driver = prepared_driver(cluster, "lab-node-1")
    ShapeFolder(cluster).pin("lab-node-1", [KEY])
    driver.create(cluster, MachineSpec("lab-node-1", 1, 1, 512), quiet)
    assert not [call for call in fakes.calls("vagrant") if call[0] == "up"]


def test_a_stopped_machine_keeps_its_host_keys(
    cluster: ClusterSpec, fakes: Fakes, sshd: int
) -> None:
    fakes.answer("vagrant ssh-config", f"Host x\n  HostName 127.0.0.1\n  Port {sshd}\n")
    fakes.answer("vagrant status", status(lab_node_1="shutoff"))
    driver = prepared_driver(cluster, "lab-node-1")
    ShapeFolder(cluster).pin("lab-node-1", [KEY])
    assert driver.start(cluster, "lab-node-1").host_keys == (KEY,)
    assert ["up", "lab-node-1", "--provider=libvirt"] in fakes.calls("vagrant")


@pytest.mark.parametrize("listening", [2200, 22])
def test_a_machine_is_found_at_its_saved_port_or_else_at_22(cluster, fakes, monkeypatch, listening):
    monkeypatch.setattr(vagrant_module, "ssh_problem", lambda _, port, **__: port != listening)
    fakes.answer("vagrant status", status(lab_node_1="shutoff"))
    driver = prepared_driver(cluster, "lab-node-1")
    ShapeFolder(cluster).pin("lab-node-1", [KEY])
    endpoint = driver.start(replace(cluster, ssh_ports={"lab-node-1": 2200}), "lab-node-1")
    assert (endpoint.port, endpoint.is_forwarded) == (listening, False)
    assert ShapeFolder(cluster).read()["machines"][0]["ssh_port"] == 2200


def test_a_machine_without_host_keys_is_incomplete(cluster: ClusterSpec, fakes: Fakes) -> None:
    fakes.answer("vagrant up", "==> lab-node-1: Starting domain.\n")
    driver = prepared_driver(cluster, "lab-node-1")
    with pytest.raises(MachineError, match="did not report its host keys"):
        driver.create(cluster, MachineSpec("lab-node-1", 1, 1, 512), quiet)
    fakes.answer("vagrant status", status(lab_node_1="running"))
    (machine,) = driver.machines(cluster)
    assert (machine.state, machine.detail) == (MachineState.BROKEN, "incomplete")


def test_an_incomplete_machine_is_created_again(
    cluster: ClusterSpec, fakes: Fakes, sshd: int
) -> None:
    """Vagrant configures the network and the host name only when it creates a machine."""
    fakes.answer("vagrant ssh-config", f"Host x\n  HostName 127.0.0.1\n  Port {sshd}\n")
    fakes.answer("vagrant status", status(lab_node_1="running"))
    fakes.answer("vagrant destroy")
    lines: list[str] = []
    prepared_driver(cluster, "lab-node-1").create(
        cluster, MachineSpec("lab-node-1", 1, 1, 512), lambda _, line: lines.append(line)
    )
    changes = [call for call in fakes.calls("vagrant") if call[0] in ("destroy", "up")]
    assert [call[0] for call in changes] == ["destroy", "up"]
    assert "--provision" in changes[1]
    assert "an earlier run left it incomplete; creating it again" in lines


def test_an_incomplete_machine_is_not_started(cluster: ClusterSpec, fakes: Fakes) -> None:
    fakes.answer("vagrant status", status(lab_node_1="shutoff"))
    with pytest.raises(MachineError, match="is incomplete") as caught:
        prepared_driver(cluster, "lab-node-1").start(cluster, "lab-node-1")
    assert "provision up" in (caught.value.hint or "")


def test_destroy_waits_for_the_vagrant_process_of_a_killed_run(
    cluster: ClusterSpec, fakes: Fakes
) -> None:
    """Vagrant inherits the machine's lock. Here, a child process holds the lock instead."""
    driver = prepared_driver(cluster, "lab-node-1")
    fakes.answer("vagrant destroy")
    with ShapeFolder(cluster).lock("lab-node-1").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        child = subprocess.Popen(["/bin/sleep", "60"], pass_fds=(lock.fileno(),))
    destroy_thread = threading.Thread(target=driver.destroy, args=(cluster, "lab-node-1"))
    destroy_thread.start()
    destroy_thread.join(0.5)
    assert destroy_thread.is_alive()
    assert not [call for call in fakes.calls("vagrant") if call[0] == "destroy"]
    child.kill()
    child.wait()
    destroy_thread.join()
    assert [call for call in fakes.calls("vagrant") if call[0] == "destroy"]


_RUN = """
import os, pathlib, sys
from provision.machines.vagrant.command import Command
folder = pathlib.Path(sys.argv[1])
list(Command(folder, dict(os.environ), 60, folder / "log").up(stream_output=True))
"""


def test_the_vagrant_process_of_a_killed_run_finishes(tmp_path: Path, fakes: Fakes) -> None:
    fakes.answer("vagrant up", "==> lab-node-1: created\n" * 9999, sleep=1)
    run = subprocess.Popen([sys.executable, "-c", _RUN, str(tmp_path)])
    eventually(lambda: fakes.calls("vagrant"))
    run.kill()
    run.wait()
    eventually(lambda: (tmp_path / "log").read_text().count("created") == 9999)


@pytest.mark.usefixtures("fakes")
def test_the_boot_timeout_of_an_existing_cluster_can_change(cluster: ClusterSpec) -> None:
    prepared_driver(cluster, "lab-node-1")
    driver = VagrantDriver({"provider": "libvirt", "boot-timeout": "1800"})
    driver.prepare(cluster, [MachineSpec("lab-node-1", 1, 1, 512)], quiet)
    shape = json.loads((cluster.directory / "vagrant" / "shape.json").read_text())
    assert shape["boot_timeout"] == 1800


def test_vagrant_errors_include_a_hint_and_the_console_output(
    cluster: ClusterSpec, fakes: Fakes
) -> None:
    fakes.answer(
        "vagrant up",
        "==> lab-node-1: Box 'x' could not be found.\n",
        "\x1b[31mThe box 'x' could not be found or\ncould not be accessed.\x1b[0m\n",
        1,
    )
    driver = prepared_driver(cluster, "lab-node-1")
    ShapeFolder(cluster).console("lab-node-1").write_text("[ 0.1] Kernel panic\r\n")
    with pytest.raises(MachineError, match=r"The box 'x' could not be found or could") as caught:
        driver.create(cluster, MachineSpec("lab-node-1", 1, 1, 512), quiet)
    assert "\x1b" not in caught.value.message
    assert "URL or path of a box" in (caught.value.hint or "")
    assert "Kernel panic" in (caught.value.hint or "")


def test_vagrant_is_stopped_after_the_timeout(
    cluster: ClusterSpec, fakes: Fakes, monkeypatch: pytest.MonkeyPatch
) -> None:
    fakes.answer("vagrant up", "", sleep=60)
    monkeypatch.setattr(vagrant_module, "_CREATION_TIME", 0)
    driver = VagrantDriver({"provider": "libvirt", "boot-timeout": "1"})
    spec = MachineSpec("lab-node-1", 1, 1, 512)
    driver.prepare(cluster, [spec], quiet)
    with pytest.raises(MachineError, match="was stopped, because it took more than 1 s"):
        driver.create(cluster, spec, quiet)


def test_a_name_that_the_hypervisor_uses_is_refused(cluster: ClusterSpec, fakes: Fakes) -> None:
    fakes.answer("virsh -q -c qemu:///system domstate lab-node-1", "running\n")
    with pytest.raises(UsageError, match="a machine or disk lab-node-1"):
        prepared_driver(cluster, "lab-node-1")


def test_destroy_removes_machines_that_vagrant_no_longer_knows(
    cluster: ClusterSpec, fakes: Fakes
) -> None:
    driver = prepared_driver(cluster, "lab-node-1")
    virsh = "virsh -q -c qemu:///system"
    fakes.answer("vagrant destroy")
    fakes.answer(f"{virsh} desc lab-node-1", mark(cluster) + "\n")
    for word in ("destroy", "undefine", "vol-delete", "vol-info"):
        fakes.answer(f"{virsh} {word}")
    with pytest.raises(MachineError, match="still exists"):
        driver.destroy(cluster, "lab-node-1")  # the fake virsh does not really delete the disk
    subcommands = [call[0] for call in virsh_calls(fakes)]
    assert subcommands[subcommands.index("desc") :][:4] == [
        "desc",
        "destroy",
        "undefine",
        "vol-info",
    ]
    assert ["destroy", "lab-node-1", "--force"] in fakes.calls("vagrant")


def test_a_machine_of_another_program_is_not_removed(cluster: ClusterSpec, fakes: Fakes) -> None:
    driver = prepared_driver(cluster, "lab-node-1")
    fakes.answer("vagrant destroy")
    fakes.answer("virsh -q -c qemu:///system desc lab-node-1", "created by another program\n")
    driver.destroy(cluster, "lab-node-1")
    assert not [call for call in virsh_calls(fakes) if call[0] in ("undefine", "vol-delete")]


def test_networks_and_files_are_removed_with_the_last_machine(
    cluster: ClusterSpec, fakes: Fakes
) -> None:
    driver = prepared_driver(cluster, "lab-node-1")
    virsh = "virsh -q -c qemu:///system"
    driver.cleanup(cluster)
    assert (cluster.directory / "vagrant").exists(), "a machine still exists"
    fakes.answer("vagrant destroy")
    fakes.answer(f"{virsh} net-list --all --name", "default\nprovision-lab\nprovision-lab-nat\n")
    for word in ("net-destroy", "net-undefine"):
        fakes.answer(f"{virsh} {word}")
    driver.destroy(cluster, "lab-node-1")
    driver.cleanup(cluster)
    undefined_networks = [call[1] for call in virsh_calls(fakes) if call[0] == "net-undefine"]
    assert undefined_networks == ["provision-lab", "provision-lab-nat"]
    assert not (cluster.directory / "vagrant").exists()


def test_missing_programs_have_a_fix(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, fakes: Fakes
) -> None:
    (fakes.folder / "dnsmasq").unlink()
    fakes.answer("vagrant plugin list", "vagrant-share\n")
    problems = " ".join(VagrantDriver({"provider": "libvirt"}).check())
    assert "plugin for libvirt is not installed; " in problems
    monkeypatch.setenv("PATH", str(tmp_path))
    assert VagrantDriver().check()[0].count("Vagrant is not installed; ") == 1


def test_virtualbox_without_its_kernel_module_does_not_work(fakes: Fakes) -> None:
    fakes.install("VBoxManage")
    fakes.answer("VBoxManage --version", "WARNING: The vboxdrv kernel module is not loaded.\n7.0\n")
    driver = VagrantDriver({"provider": "virtualbox"})
    assert "vboxconfig" in driver.check()[0]
    fakes.answer("VBoxManage --version", "7.0.20r163906\n")
    assert driver.check() == []


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"provder": "libvirt"}, "no option 'provder'"),
        ({"provider": "vmware"}, "invalid value 'vmware'"),
        ({"boot-timeout": "soon"}, "invalid value 'soon'"),
        ({"login-timeout": "0"}, "invalid value '0'"),
        ({"kernel": "/nowhere/vmlinuz"}, "the file /nowhere/vmlinuz"),
    ],
)
def test_invalid_options_are_refused(options: dict[str, str], message: str) -> None:
    with pytest.raises(UsageError, match=message):
        VagrantDriver(options)


def test_a_machine_that_was_destroyed_with_vagrant_gets_new_host_keys(
    cluster: ClusterSpec, fakes: Fakes, sshd: int
) -> None:
    fakes.answer("vagrant ssh-config", f"Host x\n  HostName 127.0.0.1\n  Port {sshd}\n")
    driver = prepared_driver(cluster, "lab-node-1")
    ShapeFolder(cluster).pin("lab-node-1", ["ssh-ed25519 old"])
    assert driver.create(cluster, MachineSpec("lab-node-1", 1, 1, 512), quiet).host_keys == (KEY,)


def test_the_vms_of_an_inventory_have_the_clusters_prefix_and_their_own_sizes(
    cluster: ClusterSpec, fakes: Fakes, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(vagrant_module, "ssh_problem", lambda *_, **__: None)
    specs = [MachineSpec("db1", 101, 1, 768), MachineSpec("web.a", 102, 1, 512, host_name="web")]
    declared = replace(cluster, shared_names=frozenset({"db1", "web.a"}))
    fakes.answer("virsh -q -c qemu:///system domstate db1", "running")  # the user's own VM
    driver, reported = VagrantDriver({"provider": "libvirt"}), set()
    driver.prepare(declared, specs, quiet)
    driver.create(declared, specs[0], lambda name, _line: reported.add(name))
    assert reported == {"db1"}

    # From here on, the state is lost.
    fakes.answer("vagrant status", status(**{"lab.db1": "running", "lab.web.a": "saved"}))
    fakes.answer("vagrant halt")
    fakes.answer("vagrant destroy")
    assert driver.discover(cluster) == (specs, declared.shared_names)
    with pytest.raises(UsageError, match=r"^web\.a cannot be resized"):
        driver.check_resize(cluster, specs)
    driver.stop(cluster, "db1")
    driver.destroy(cluster, "db1")
    calls = fakes.calls("vagrant") + virsh_calls(fakes)
    assert {"up", "halt", "destroy"} <= {call[0] for call in calls if "lab.db1" in call}
    assert not [word for call in calls for word in call if word.startswith("db1")]


@pytest.mark.parametrize(
    ("names", "message"),
    [(["db1"], "machine or disk lab.db1"), (["web", "web_1"], "both web and web_1")],
)
def test_an_inventorys_names_that_clash_in_libvirt_are_refused(
    cluster: ClusterSpec, fakes: Fakes, names: list[str], message: str
) -> None:
    fakes.answer("virsh -q -c qemu:///system domstate lab.db1", "running")
    specs = [MachineSpec(name, index, 1, 512) for index, name in enumerate(names, 101)]
    with pytest.raises(UsageError, match=message):
        VagrantDriver({"provider": "libvirt"}).check_prepare(
            replace(cluster, shared_names=frozenset(names)), specs
        )


def test_an_unregistered_vm_of_an_inventory_is_registered_again(
    cluster: ClusterSpec, fakes: Fakes
) -> None:
    folder = ShapeFolder(replace(cluster, shared_names=frozenset({"db1"})))
    identity = folder.path / ".vagrant/machines/lab.db1/virtualbox/id"
    identity.parent.mkdir(parents=True)
    identity.touch()
    (settings := cluster.directory / "lab.db1.vbox").touch()
    fakes.install("VBoxManage")
    fakes.answer("VBoxManage showvminfo lab.db1", f'CfgFile="{settings}"\n')
    fakes.answer("VBoxManage list vms", '"db1" {of-the-user}\n')
    fakes.answer("VBoxManage registervm")
    survivors.remember(folder, "virtualbox", "db1")
    identity.unlink()
    survivors.reattach(folder, "virtualbox", "db1")
    assert ["registervm", str(settings)] in fakes.calls("VBoxManage")
    assert identity.exists()


def test_the_provider_docker_gives_each_machine_its_image(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        "provision.machines.docker.node_image.NodeImages.ensure",
        lambda _self, image, _progress: image or "default",
    )
    specs = [MachineSpec("a", 1), MachineSpec("b", 2, image="trixie")]
    assert docker_part(specs, quiet)["images"] == {"a": "default", "b": "trixie"}


def test_a_rehearsals_plain_machines_are_in_the_list_with_addresses(
    fakes: Fakes, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def create(*_: object) -> None:
        raise MachineError("simulated")

    monkeypatch.setattr(VagrantDriver, "create", create)
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path / "state"))
    monkeypatch.chdir(tmp_path)
    Path("hosts.ini").write_text("db1 ansible_host=192.0.2.21\n[swarm_managers]\nweb1\n")
    options = (
        "--driver vagrant --driver-option provider=libvirt --driver-option virtualization=qemu"
    )
    size = "--cpus 1 --memory 512 --no-install"
    assert run(f"--cluster lab up hosts.ini --rehearse {options} {size}".split())
    machines = json.loads(Path("state/clusters/lab/vagrant/shape.json").read_text())["machines"]
    assert [machine["name"] for machine in machines] == ["web1", "db1"]
    assert [machine["address"].rpartition(".")[2] for machine in machines] == ["111", "112"]
