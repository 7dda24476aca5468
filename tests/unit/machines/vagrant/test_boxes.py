"""Images and their boxes, and the choice of a driver, with fake Vagrant and VirtualBox commands."""

import hashlib
import ipaddress
import struct

import pytest

from provision.errors import MachineError, UsageError
from provision.machines import download, registry
from provision.machines.driver import MachineSpec
from provision.machines.vagrant import boxes, image, options
from tests.unit.machines.fake_vagrant import Fakes, box_list
from tests.unit.machines.file_server import file_server

DISK = bytes(510) + b"\x55\xaa"
DIGEST = hashlib.sha256(DISK).hexdigest()
LATEST = "/bookworm/latest/"
NAME = "debian-12-generic-amd64.qcow2"


@pytest.fixture(autouse=True)
def server(monkeypatch):
    with file_server() as server:
        monkeypatch.setenv("PROVISION_CLOUD_IMAGES", server.url)
        server.files[LATEST + NAME] = DISK
        server.files[LATEST + "SHA512SUMS"] = (
            f"{hashlib.sha512(DISK).hexdigest()}  {NAME}\n".encode()
        )
        yield server


@pytest.fixture(autouse=True)
def fakes(tmp_path, monkeypatch):
    fakes = Fakes(tmp_path)
    fakes.install("vagrant", "VBoxManage")
    fakes.answer("vagrant")
    fakes.answer("VBoxManage")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr("platform.machine", lambda: "x86_64")
    monkeypatch.setattr("provision.machines.docker.driver.DockerDriver.check", lambda _self: [])
    monkeypatch.setattr("provision.machines.vagrant.virtualbox._KVM_MODULES", ())
    monkeypatch.setattr("provision.machines.subnets.host_routes", dict)
    monkeypatch.setattr(download, "_PAUSE", 0)
    return fakes


def ensure(text, **keywords):
    lines = []
    name = boxes.ensure(
        image.parse(text), "virtualbox", lambda _, line: lines.append(line), **keywords
    )
    return name, "\n".join(lines)


@pytest.mark.parametrize(
    ("machine", "release", "path"),
    [
        ("x86_64", None, "bookworm/latest/debian-12-generic-amd64.qcow2"),
        ("arm64", "trixie", "trixie/latest/debian-13-generic-arm64.qcow2"),
    ],
)
def test_a_release_is_debians_image_for_this_machine(monkeypatch, machine, release, path):
    monkeypatch.delenv("PROVISION_CLOUD_IMAGES")
    monkeypatch.setattr("platform.machine", lambda: machine)
    assert image.parse(release).url == f"https://cloud.debian.org/images/cloud/{path}"


@pytest.mark.parametrize("text", ["generic/debian12", "https://boxes.example/debian.json"])
def test_names_and_catalogs_are_left_to_vagrant(fakes, text):
    assert ensure(text) == (text, "")
    assert not fakes.calls("vagrant")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("missing.qcow2", "does not exist"),
        ("https://example.org/a.img#sha256=123", "checksum .* is invalid"),
        (f"https://example.org/a.img#md5={DIGEST}", "checksum .* is invalid"),
        ("https://example.org/a.tar.xz", "neither a box nor a cloud image"),
        ("https://me:secret@example.org/a.img", "without spaces and a password"),
        ("ftp://example.org/a.img", "not a plain http"),
    ],
)
def test_invalid_images_are_refused(text, message):
    with pytest.raises(UsageError, match=message) as caught:
        image.parse(text)
    assert "secret" not in caught.value.render()


@pytest.mark.parametrize("name", ["provision/debian-bookworm", "debian/bookworm64"])
def test_a_box_that_vagrant_has_needs_no_network(fakes, server, name):
    fakes.answer("vagrant box list", box_list("virtualbox", name))
    assert ensure(None)[0] == name
    assert not server.requests


def test_a_box_of_another_provider_does_not_count(fakes):
    fakes.answer("vagrant box list", box_list("libvirt", "provision/debian-bookworm"))
    assert "downloading" in ensure(None)[1]
    assert fakes.calls("vagrant")[-1][:3] == ["box", "add", "provision/debian-bookworm"]


def test_the_cached_image_is_used_if_the_server_fails(server):
    ensure(None)
    server.files.clear()
    assert "note: using the image in the cache" in ensure(None)[1]


def test_debians_image_is_never_used_without_its_checksum(server):
    del server.files[LATEST + "SHA512SUMS"]
    with pytest.raises(MachineError, match="does not list it in SHA512SUMS"):
        ensure(None)


def test_a_download_from_this_machine_needs_no_checksum(server):
    server.files["/own.img"] = DISK
    assert "adding the box" in ensure(f"{server.url}/own.img")[1]


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_a_download_that_arrives_without_tls_needs_a_checksum(server, monkeypatch, scheme):
    """The local server answers in place of images.example, as if that redirected to HTTP."""
    open_url = download._open

    def open_locally(url, headers):
        path = url.partition("images.example")[2]
        response = open_url(server.url + path, headers)
        response.url = f"http://images.example{path}"
        return response

    monkeypatch.setattr(download, "_open", open_locally)
    server.files["/own.box"] = DISK
    url = f"{scheme}://images.example/own.box"
    with pytest.raises(UsageError, match="no checksum and no TLS"):
        ensure(url)
    assert "adding the box" in ensure(f"{url}#sha256={DIGEST.upper()}")[1]


@pytest.mark.parametrize(
    ("content", "suffix", "message"),
    [
        (b"<html>", "", "neither a qcow2 file nor a raw disk"),
        (b"QFI\xfb" + struct.pack(">IQ", 3, 512), "", "depends on another file"),
        (DISK, f"#sha256={'0' * 64}", "does not have the sha256 checksum"),
    ],
    ids=["text", "backing file", "checksum"],
)
def test_an_unusable_file_is_refused_and_kept(tmp_path, fakes, content, suffix, message):
    (tmp_path / "own.img").write_bytes(content)
    with pytest.raises(UsageError, match=message):
        ensure(f"own.img{suffix}")
    assert (tmp_path / "own.img").read_bytes() == content
    assert all(call[0] == "list" for call in fakes.calls("VBoxManage"))


def test_an_image_that_virtualbox_cannot_boot_is_refused_before_the_download(server):
    with pytest.raises(UsageError, match="no driver for VirtualBox's disks"):
        ensure(f"{server.url}/debian-12-genericcloud-amd64.qcow2")
    assert not server.requests


def test_auto_prefers_virtualbox_if_it_can_get_the_image():
    assert registry.choose_driver() == ("vagrant", "VirtualBox works; machines are VMs")


def test_auto_takes_containers_if_the_image_is_unavailable(server):
    server.files.clear()
    name, reason = registry.choose_driver()
    assert name == "docker"
    assert f"VirtualBox: the server of {server.url}" in reason


def test_auto_takes_containers_for_a_fraction_of_a_cpu():
    name, reason = registry.choose_driver([MachineSpec("a", 1, cpus=0.5)])
    assert (name, "fraction of a CPU" in reason) == ("docker", True)


def test_auto_never_takes_containers_for_a_box_or_a_cloud_image(fakes):
    fakes.answer("VBoxManage --version", code=1)
    assert registry.choose_driver([MachineSpec("a", 1, image="/own.qcow2")])[0] == "vagrant"
    assert registry.choose_driver([MachineSpec("a", 1, image="own/node:v1.img")])[0] == "docker"


def test_auto_takes_containers_for_a_container_image():
    name, reason = registry.choose_driver([MachineSpec("a", 1, image="own/node:1")])
    assert (name, "own/node:1 is a container image" in reason) == ("docker", True)


def test_auto_takes_containers_for_a_name_that_is_no_box_of_vagrant(monkeypatch):
    specs = [MachineSpec("a", 1, image="own/node")]
    name, reason = registry.choose_driver(specs)
    assert (name, "Vagrant has no box own/node" in reason) == ("docker", True)
    monkeypatch.setenv("VAGRANT_SERVER_URL", "http://127.0.0.1:9")
    assert registry.choose_driver(specs)[0] == "vagrant"


def test_auto_never_takes_containers_for_a_box_that_vagrant_has(fakes):
    fakes.answer("vagrant box list", box_list("libvirt", "own/node"))
    assert registry.choose_driver([MachineSpec("a", 1, image="own/node")])[0] == "vagrant"


def test_auto_takes_containers_for_a_subnet_that_virtualbox_refuses():
    name, reason = registry.choose_driver(subnet="172.30.77.0/24")
    assert (name, "not 172.30.77.0/24" in reason) == ("docker", True)
    assert registry.choose_driver(subnet="192.168.57.0/24")[0] == "vagrant"


def test_auto_takes_the_driver_that_has_the_options():
    assert registry.choose_driver(options={"privileged": "no"})[0] == "docker"
    assert registry.choose_driver(options={"provider": "libvirt"})[0] == "vagrant"
    assert "VirtualBox works" in registry.choose_driver(options={"boot-timeout": "1800"})[1]


def test_the_registrys_box_for_amd64_is_not_used_on_arm(fakes, monkeypatch):
    monkeypatch.setattr("platform.machine", lambda: "arm64")
    fakes.answer("vagrant box list", box_list("virtualbox", "debian/bookworm64"))
    assert boxes.find(image.parse(None), "virtualbox") is None


def test_a_query_distinguishes_images_unless_they_have_a_checksum():
    urls = [f"https://example.org/a.img?version={number}" for number in (1, 2)]
    assert len({image.parse(url).box for url in urls}) == 2
    assert len({image.parse(f"{url}#sha256={DIGEST}").box for url in urls}) == 1


def test_auto_takes_containers_if_a_vpn_covers_virtualboxs_subnets(monkeypatch):
    routes = {ipaddress.IPv4Network("192.168.0.0/16"): "route of this host on tun0"}
    monkeypatch.setattr("provision.machines.subnets.host_routes", lambda: routes)
    name, reason = registry.choose_driver()
    assert (name, "no unused subnet" in reason) == ("docker", True)


def test_auto_takes_containers_if_virtualbox_cannot_export_for_arm(fakes, monkeypatch):
    monkeypatch.setattr("platform.machine", lambda: "arm64")
    fakes.answer("VBoxManage --version", "7.1.4r165100")
    name, reason = registry.choose_driver()
    assert (name, "7.1.6" in reason) == ("docker", True)


def test_the_provider_is_libvirt_if_only_its_box_is_available(fakes, server, monkeypatch):
    server.files.clear()
    fakes.install("virsh")
    fakes.answer("vagrant box list", box_list("libvirt", "provision/debian-bookworm"))
    monkeypatch.setattr("provision.machines.vagrant.provider._libvirt", list)
    assert options.choose_provider(options.Options())[0] == "libvirt"


def test_image_prepare_creates_the_box_although_vagrant_has_debians_own(fakes):
    fakes.answer("vagrant box list", box_list("virtualbox", "debian/bookworm64"))
    assert ensure(None, exact=True)[0] == "provision/debian-bookworm"


@pytest.mark.parametrize(
    ("machine", "release", "path"),
    [
        ("x86_64", "jammy", "jammy/release/ubuntu-22.04-server-cloudimg-amd64.img"),
        ("arm64", "resolute", "resolute/release/ubuntu-26.04-server-cloudimg-arm64.img"),
    ],
)
def test_a_release_of_ubuntu_is_its_image_for_this_machine(monkeypatch, machine, release, path):
    monkeypatch.delenv("PROVISION_UBUNTU_CLOUD_IMAGES", raising=False)
    monkeypatch.setattr("platform.machine", lambda: machine)
    assert image.parse(release).url == f"https://cloud-images.ubuntu.com/releases/{path}"


def test_ubuntus_image_is_used_only_with_its_checksum(fakes, server, monkeypatch):
    monkeypatch.setenv("PROVISION_UBUNTU_CLOUD_IMAGES", server.url)
    folder, name = "/releases/noble/release/", "ubuntu-24.04-server-cloudimg-amd64.img"
    server.files[folder + name] = DISK
    with pytest.raises(MachineError, match="does not list it in SHA256SUMS") as caught:
        ensure("noble")
    assert "PROVISION_UBUNTU_CLOUD_IMAGES" in caught.value.hint
    server.files[folder + "SHA256SUMS"] = f"{'0' * 64} *{name}\n".encode()
    with pytest.raises(MachineError, match="does not have the sha256 checksum"):
        ensure("noble")
    server.files[folder + "SHA256SUMS"] = f"{DIGEST} *{name}\n".encode()
    assert ensure("noble")[0] == "provision/ubuntu-noble"
    assert fakes.calls("vagrant")[-1][:3] == ["box", "add", "provision/ubuntu-noble"]


def test_a_users_box_with_the_name_of_an_ubuntu_release_keeps_its_meaning(fakes):
    fakes.answer("vagrant box list", box_list("virtualbox", "noble"))
    assert ensure("noble") == ("noble", "")
    assert boxes.is_present("noble")
