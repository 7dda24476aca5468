"""Vagrant's providers, networks and boxes, with a fake VBoxManage."""

import ipaddress
from pathlib import Path

import pytest

from provision.errors import MachineError, UsageError
from provision.machines.driver import ClusterSpec
from provision.machines.vagrant import networks, virtualbox
from provision.machines.vagrant import provider as vagrant_provider
from provision.machines.vagrant import shape as vagrant_shape
from provision.machines.vagrant.command import clean, failure
from provision.machines.vagrant.image import parse as parse_image
from provision.machines.vagrant.networks import pick_subnets
from tests.unit.machines.fake_vagrant import Fakes

INTERFACES = """\
Name:            vboxnet0
GUID:            786f6276
DHCP:            Disabled
IPAddress:       192.168.56.1
NetworkMask:     255.255.255.0

Name:            vboxnet1
IPAddress:       192.168.57.1
"""
MACOS_NETWORKS = """\
Name:            vagrantnet-vbox1
GUID:            0c6e2a5b-7d34-4f0e-8d0b-3f1f8f9f2a10

State:           Enabled
NetworkMask:     255.255.255.0
LowerIP:         192.168.58.0
UpperIP:         192.168.58.0
"""


@pytest.fixture
def manage(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Fakes:
    fakes = Fakes(tmp_path)
    fakes.install("VBoxManage")
    fakes.answer("VBoxManage")
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr("provision.machines.subnets.host_routes", dict)
    monkeypatch.setattr(virtualbox, "NETWORKS_FILE", tmp_path / "networks.conf")
    return fakes


def cluster(tmp_path: Path, subnet: str | None = None) -> ClusterSpec:
    return ClusterSpec("lab", tmp_path, "key", tmp_path / "id", subnet)


def test_a_machine_of_the_cluster_is_removed_from_virtualbox(manage: Fakes, tmp_path: Path) -> None:
    manage.answer("VBoxManage getextradata lab-node-1 provision/cluster", "Value: lab\n")
    vagrant_provider.remove_machine("virtualbox", cluster(tmp_path), "lab-node-1")
    calls = manage.calls("VBoxManage")
    assert calls[1:] == [
        ["controlvm", "lab-node-1", "poweroff"],
        ["unregistervm", "lab-node-1", "--delete"],
    ]


@pytest.mark.parametrize("owner", ["Value: other\n", "No value set!\n"])
def test_other_machines_are_not_removed_from_virtualbox(
    manage: Fakes, tmp_path: Path, owner: str
) -> None:
    manage.answer("VBoxManage getextradata lab-node-1 provision/cluster", owner)
    vagrant_provider.remove_machine("virtualbox", cluster(tmp_path), "lab-node-1")
    assert len(manage.calls("VBoxManage")) == 1


def test_errors_of_virtualbox_are_reported(manage: Fakes, tmp_path: Path) -> None:
    manage.answer("VBoxManage getextradata lab-node-1 provision/cluster", "Value: lab\n")
    manage.answer("VBoxManage unregistervm", "", "VBoxManage: error: machine is locked\n", 1)
    with pytest.raises(MachineError, match="machine is locked"):
        vagrant_provider.remove_machine("virtualbox", cluster(tmp_path), "lab-node-1")


def test_only_the_clusters_host_only_network_is_removed(manage: Fakes, tmp_path: Path) -> None:
    manage.answer("VBoxManage list hostonlyifs", INTERFACES)
    vagrant_provider.remove_networks("virtualbox", cluster(tmp_path), ["vboxnet0"], "192.168.56.1")
    vagrant_provider.remove_networks("virtualbox", cluster(tmp_path), ["vboxnet0"], "192.168.57.1")
    removal_calls = [call for call in manage.calls("VBoxManage") if call[0] == "hostonlyif"]
    assert removal_calls == [["hostonlyif", "remove", "vboxnet1"]]


@pytest.mark.parametrize(
    ("flags", "device", "works"),
    [
        ("flags : fpu vmx sse", True, True),
        ("flags : fpu sse svm", True, True),
        ("flags : fpu sse", True, False),
        ("flags : fpu vmx", False, False),
    ],
)
def test_kvm_needs_the_cpus_support(tmp_path: Path, flags: str, device: bool, works: bool) -> None:
    (tmp_path / "cpuinfo").write_text(flags + "\n")
    if device:
        (tmp_path / "kvm").touch()
    assert vagrant_provider.kvm_works(tmp_path / "cpuinfo", tmp_path / "kvm") is works


def test_the_host_only_network_of_macos_is_removed(manage: Fakes, tmp_path: Path) -> None:
    manage.answer("VBoxManage list hostonlynets", MACOS_NETWORKS)
    vagrant_provider.remove_networks("virtualbox", cluster(tmp_path), [], "192.168.58.1")
    assert manage.calls("VBoxManage")[-1] == ["hostonlynet", "remove", "--name", "vagrantnet-vbox1"]


def test_a_network_that_another_vm_uses_is_not_removed(manage: Fakes, tmp_path: Path) -> None:
    manage.answer("VBoxManage list hostonlyifs", INTERFACES)
    manage.answer("VBoxManage list --long vms", "NIC 2: Attachment: Host-only Interface 'vboxnet1'")
    vagrant_provider.remove_networks("virtualbox", cluster(tmp_path), [], "192.168.57.1")
    assert {call[0] for call in manage.calls("VBoxManage")} == {"list"}


def subnet(folder: Path, requested: str | None = None) -> str:
    return pick_subnets(cluster(folder, requested), "virtualbox")[0]


def test_subnets_avoid_routes_and_idle_host_only_networks(
    manage: Fakes, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    routes = {ipaddress.IPv4Network("192.168.59.0/24"): "route of this host on tun0"}
    monkeypatch.setattr("provision.machines.subnets.host_routes", lambda: routes)
    manage.answer("VBoxManage list hostonlyifs", INTERFACES)
    manage.answer("VBoxManage list hostonlynets", MACOS_NETWORKS)
    assert subnet(tmp_path) == "192.168.60.0/24"
    assert subnet(tmp_path, "192.168.56.0/24") == "192.168.56.0/24"
    with pytest.raises(UsageError, match=r"192\.168\.56\.0/24 \(VirtualBox's network vboxnet0"):
        subnet(tmp_path, "192.168.56.0/25")
    with pytest.raises(UsageError, match="tun0"):
        subnet(tmp_path, "192.168.59.0/24")


@pytest.mark.usefixtures("manage")
def test_subnets_avoid_clusters_of_other_workspaces_until_they_are_removed(tmp_path: Path) -> None:
    other = vagrant_shape.ShapeFolder(cluster(tmp_path / "other" / "clusters" / "lab"))
    with networks.reservation(other.shape_file):
        other.write({"cluster": "lab", "subnet": "192.168.56.0/24"})
    assert subnet(tmp_path) == "192.168.57.0/24"
    other.remove()
    assert subnet(tmp_path) == "192.168.56.0/24"


@pytest.mark.usefixtures("manage")
@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("* 0.0.0.0/0 ::/0", "192.168.56.0/24"),
        ("# * 192.168.56.0/21\n * 2001::/64 10.0.0.0/8\n", "10.1.0.0/24"),
        ("* 172.16.9.64/26", "172.16.9.64/26"),
    ],
)
def test_subnets_are_in_the_ranges_of_networks_conf(
    tmp_path: Path, text: str, expected: str
) -> None:
    virtualbox.NETWORKS_FILE.write_text(text)
    assert subnet(tmp_path) == expected


@pytest.mark.usefixtures("manage")
def test_a_subnet_that_virtualbox_does_not_allow_is_refused(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match=r"only in 192\.168\.56\.0/21"):
        subnet(tmp_path, "10.9.0.0/24")
    virtualbox.NETWORKS_FILE.write_text("* 10.0.0.0/8\n")
    assert subnet(tmp_path, "10.9.0.0/24") == "10.9.0.0/24"
    with pytest.raises(UsageError, match=r"only in 10\.0\.0\.0/8"):
        subnet(tmp_path, "192.168.56.0/24")


@pytest.mark.parametrize(
    ("setting", "version", "kernel", "is_blocked"),
    [
        ("Y", "7.1.4r165100", "6.12.48+deb13-amd64", True),
        ("Y", "7.2.2r170484", "6.14.0-1-generic", True),
        ("Y", "7.2.2r170484", "6.16.3", False),
        ("N", "7.1.4r165100", "6.12.48+deb13-amd64", False),
    ],
)
def test_kvm_blocks_virtualbox_if_it_takes_the_cpu_when_it_is_loaded(
    manage, tmp_path, monkeypatch, setting, version, kernel, is_blocked
) -> None:
    parameter = tmp_path / "module" / "kvm" / "parameters" / "enable_virt_at_load"
    parameter.parent.mkdir(parents=True)
    parameter.write_text(f"{setting}\n")
    monkeypatch.setattr(virtualbox, "_KVM_TAKES_CPU", parameter)
    monkeypatch.setattr("platform.machine", lambda: "x86_64")
    monkeypatch.setattr("platform.release", lambda: kernel)
    manage.answer("VBoxManage --version", version)
    assert virtualbox.cpu_problem() is None
    (tmp_path / "module" / "kvm_amd").mkdir()
    assert ("KVM holds the CPU" in (virtualbox.cpu_problem() or "")) is is_blocked


def test_the_name_of_a_box_depends_on_its_content(tmp_path: Path) -> None:
    file = tmp_path / "bookworm.box"
    with pytest.raises(UsageError, match="the box"):
        parse_image(str(file))
    file.write_text("one")
    first = parse_image(str(file))
    file.write_text("another")
    assert first.path == file
    assert parse_image(str(file)).box != first.box
    assert parse_image("generic/debian12").box == "generic/debian12"
    assert parse_image("trixie").box == "provision/debian-trixie"


def test_color_codes_and_overwritten_progress_are_removed_from_a_line() -> None:
    assert clean("\x1b[1m==> a: Progress: 1%\r==> a: Progress: 99%\x1b[0m\n") == (
        "==> a: Progress: 99%"
    )


@pytest.mark.parametrize(
    ("output", "hint"),
    [
        ("VT-x is not available (VERR_VMX_NO_VMX)", "virtualization=qemu"),
        ("VirtualBox can't operate in VMX root mode (VERR_VMX_IN_VMX_ROOT_MODE)", "modprobe -r"),
        ("VirtualBox can't enable the AMD-V extension (VERR_SVM_IN_USE)", "enable_virt_at_load=0"),
        ("VBoxNetAdpCtl: failed to open /dev/vboxnetctl: No such file", "vboxconfig"),
        ("Call to virConnectOpen failed: Failed to connect to socket", "systemctl start libvirtd"),
        ("The IP address is not within the\nallowed ranges", "192.168.56.0/21"),
        ("Timed out while waiting for the machine to boot.", "boot-timeout"),
    ],
)
def test_errors_of_vagrant_have_hints(output: str, hint: str) -> None:
    error = failure(["/usr/bin/vagrant", "up"], 1, output)
    assert hint in (error.hint or "")
    assert str(error).startswith("`vagrant up` failed: " + output.split(maxsplit=1)[0])


def test_machine_readable_errors_are_decoded() -> None:
    output = (
        "1700000000,node,metadata,provider,virtualbox\n"
        "1700000000,,error-exit,Vagrant::Errors::Failed,One%!(VAGRANT_COMMA) two.\\n\\nThree.\n"
        "/usr/lib/ruby/gem.rb:1: warning: already initialized\n"
    )
    assert str(failure(["vagrant", "status"], 1, output)) == (
        "`vagrant status` failed: One, two. Three."
    )


def test_networks_that_may_be_the_users_are_not_removed(manage: Fakes, tmp_path: Path) -> None:
    manage.answer("VBoxManage list hostonlynets", MACOS_NETWORKS.replace("vagrantnet-vbox1", "Own"))
    vagrant_provider.remove_networks("virtualbox", cluster(tmp_path), [], "192.168.58.1")
    manage.answer("VBoxManage list hostonlyifs", INTERFACES)
    manage.answer("VBoxManage list --long vms", code=1)
    vagrant_provider.remove_networks("virtualbox", cluster(tmp_path), [], "192.168.57.1")
    assert {call[0] for call in manage.calls("VBoxManage")} == {"list"}


@pytest.mark.parametrize("method", ["`create'", "'Libvirt::Domain#create'"])
def test_a_crash_of_vagrant_shows_its_reason_instead_of_the_backtrace(method):
    reason = "Call to virDomainCreate failed: No space left on device (Libvirt::Error)"
    output = f"/gems/action.rb:7:in {method}: {reason}\n"
    output += "\tfrom /gems/warden.rb:48:in `call'\n" * 30
    error = failure(["vagrant", "up"], 1, output)
    assert error.message == f"`vagrant up` failed: {reason}"
    assert "free disk space" in error.hint
