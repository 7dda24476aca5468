"""Ubuntu's releases, mirrors and recipes, against local servers."""

import shlex
import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest

from provision.cluster.project.project_schema import read_settings
from provision.errors import DataError, MachineError, UsageError
from provision.machines import proxies, recipes, releases, ubuntu_sources
from provision.machines.debian_sources import Mirror
from provision.machines.docker.node_image import NodeImages, base_image, image_name
from provision.machines.mmdebstrap import mmdebstrap_command
from provision.machines.vagrant import box
from provision.resources import resource
from tests.apt_site import apt_site

NODE, BOX = resource("images", "node"), resource("images", "box")
MIRROR = Mirror(("deb http://mirror.test/ubuntu noble main universe",), Path("/k/ubuntu.gpg"))


@pytest.fixture
def site(tmp_path, monkeypatch):
    """Serve a mirror of Ubuntu 24.04 to a machine that has neither its entry nor its keys."""
    with apt_site(tmp_path) as site:
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
        monkeypatch.delenv("PROVISION_UBUNTU_MIRROR", raising=False)
        monkeypatch.setattr(proxies, "_apt_proxies", dict)
        monkeypatch.setattr(ubuntu_sources, "KEYRING", tmp_path / "keyring.gpg")
        monkeypatch.setattr("platform.machine", lambda: "x86_64")
        monkeypatch.setattr("shutil.which", lambda name, **_: name)
        for suite in ("noble", "noble-updates"):
            site.add("ubuntu", suite, origin="Ubuntu")
        yield site


@pytest.fixture
def without_mirror_in_apt(monkeypatch):
    monkeypatch.setattr(ubuntu_sources, "read_sources", lambda _apt: [])


def lines(site, release):
    mirror = ubuntu_sources.host_mirror(release, site.folder)
    return [line.replace(site.url, "") for line in mirror.lines] if mirror else []


def engine(cgroups="2"):
    """Return an Engine without images."""
    client = SimpleNamespace(api=SimpleNamespace(images=lambda name: []))
    return SimpleNamespace(info={"Architecture": "x86_64", "CgroupVersion": cgroups}, client=client)


def included(command):
    (option,) = [word for word in command if word.startswith("--include=")]
    return set(option.removeprefix("--include=").split(","))


@pytest.mark.parametrize(
    ("text", "codename", "name"),
    [
        ("22.04", "jammy", "Ubuntu 22.04"),
        (" Noble", "noble", "Ubuntu 24.04"),
        ("26.04", "resolute", "Ubuntu 26.04"),
        ("13", "trixie", "Debian 13"),
    ],
)
def test_a_release_is_a_codename_or_a_version(text, codename, name):
    assert releases.release(text) == codename
    assert releases.system_name(codename) == name


def test_a_project_can_write_a_version_without_quotes():
    assert read_settings("release: 24.04", "provision.yaml") == ({"release": "24.04"}, [])
    with pytest.raises(DataError, match="release must be text"):
        read_settings("release: [noble]", "provision.yaml")


def test_the_mirror_of_apt_has_to_prove_its_origin(site):
    site.add("ppa/ubuntu", "noble", origin="LP-PPA-tools")
    site.add("security/ubuntu", "noble-security", origin="Ubuntu")
    (site.folder / "sources.list").write_text(
        f"deb {site.url}/ppa/ubuntu jammy main\n"
        f"deb {site.url}/ubuntu/ jammy main restricted\n"
        f"deb {site.url}/security/ubuntu jammy-security main\n"
    )
    assert lines(site, "noble") == [
        "deb /ubuntu noble main universe",
        "deb /ubuntu noble-updates main universe",
        "deb /security/ubuntu noble-security main universe",
    ]
    assert lines(site, "resolute") == []


def test_a_named_mirror_has_to_offer_the_release(site, monkeypatch):
    monkeypatch.setenv("PROVISION_UBUNTU_MIRROR", f"{site.url}/ubuntu/")
    assert lines(site, "noble")[0] == "deb /ubuntu noble main universe"
    with pytest.raises(UsageError, match="is no mirror of Ubuntu jammy"):
        lines(site, "jammy")


@pytest.mark.parametrize("url", ["http://me:secret@127.0.0.1/ubuntu", "http://127.0.0.1/a b", "a"])
def test_a_named_mirror_has_to_be_a_plain_url(site, monkeypatch, url):
    monkeypatch.setenv("PROVISION_UBUNTU_MIRROR", url)
    with pytest.raises(UsageError, match="not a plain") as caught:
        lines(site, "noble")
    assert "secret" not in caught.value.render()


def test_the_base_image_is_ubuntus(monkeypatch):
    monkeypatch.delenv("PROVISION_REGISTRY", raising=False)
    assert base_image("noble") == "ubuntu:noble"
    monkeypatch.setenv("PROVISION_REGISTRY", "registry.test/hub")
    assert base_image("resolute") == "registry.test/hub/ubuntu:resolute"


def test_ubuntus_script_names_only_ubuntus_images(monkeypatch):
    debian, ubuntu = image_name("bookworm", NODE, None), image_name("noble", NODE, None)
    monkeypatch.setattr(recipes, "ubuntu_script", lambda _kind: "# changed\n")
    assert image_name("bookworm", NODE, None) == debian
    assert image_name("noble", NODE, None) != ubuntu


def test_the_dockerfile_uses_ubuntus_keys_and_replaces_its_sources():
    text = recipes.read(NODE, "Dockerfile", "noble")
    assert "ls /usr/share/keyrings/ubuntu-archive-keyring.*" in text
    assert "rm -f /etc/apt/sources.list.d/ubuntu.sources" in text


@pytest.mark.parametrize("release", releases.UBUNTU_RELEASES)
def test_mmdebstrap_gets_the_packages_and_scripts_of_the_release(release):
    for_node = mmdebstrap_command(release, NODE, MIRROR)
    for_box = box.mmdebstrap_command(box.Box(release=release), BOX, MIRROR, Path("root.tar"))
    for command, kind in ((for_node, "node"), (for_box, "box")):
        assert command[-3] == release
        assert "--keyring=/k/ubuntu.gpg" in command
        assert ("sudo-rs" in included(command)) == (release == "resolute")
        hook = next(word for word in command if word.startswith("--customize-hook=chroot"))
        script = shlex.split(hook)[-1]
        assert script.startswith(recipes.ubuntu_script(kind))
        subprocess.run(["sh", "-n", "-c", script], check=True)
    assert {name for name in included(for_box) if "linux" in name} == {"linux-image-virtual"}
    assert ("systemd-resolved" in included(for_box)) == (release != "jammy")


@pytest.mark.usefixtures("without_mirror_in_apt")
def test_a_build_from_packages_names_what_it_lacks(site, monkeypatch):
    def errors():
        with pytest.raises(MachineError) as node_error:
            NodeImages(engine(), "mmdebstrap").ensure("noble", print)
        with pytest.raises(UsageError) as box_error:
            box.build(box.Box(release="noble"), site.folder / "noble.box", print)
        return [node_error.value.render(), box_error.value.render()]

    assert all("set PROVISION_UBUNTU_MIRROR to" in text for text in errors())
    monkeypatch.setenv("PROVISION_UBUNTU_MIRROR", f"{site.url}/ubuntu")
    assert all("install the package ubuntu-keyring" in text for text in errors())


def test_the_newest_release_is_refused_on_cgroup_v1():
    NodeImages(engine("2")).require_bootable("resolute")
    NodeImages(engine("1")).require_bootable("noble")
    with pytest.raises(UsageError, match=r"Ubuntu 26\.04 cannot boot .* cgroup v1"):
        NodeImages(engine("1"), "mmdebstrap").ensure("resolute", print)
