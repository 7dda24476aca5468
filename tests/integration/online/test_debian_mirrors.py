"""Build node images and download Debian's Consul with small, signed, local repositories."""

import hashlib
import shutil
import subprocess
import tempfile
import uuid
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

import pytest
import yaml

from provision.cluster.credentials.certificates import new_authority
from provision.errors import MachineError
from provision.machines.debian_sources import host_mirror
from provision.machines.docker import node_image
from provision.machines.docker.engine import Engine
from provision.resources import resource
from tests.apt_site import AptSite, apt_site
from tests.integration.http_proxy import default_address
from tests.integration.online.conftest import https_server

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(900)]

CONTROL = "Package: consul\nVersion: 1\nArchitecture: all\nMaintainer: x\nDescription: x\n"


def publish(release: Path, package: Path, gpg: list[str]) -> None:
    """Add a package to a suite, and sign it."""
    shutil.copy(package, release.parents[2])
    index = release.parent / "main/binary-all/Packages"
    index.parent.mkdir(parents=True)
    index.write_text(
        f"{CONTROL}Filename: {package.name}\nSize: {package.stat().st_size}\n"
        f"SHA256: {hashlib.sha256(package.read_bytes()).hexdigest()}\n"
    )
    checksum = f"{hashlib.sha256(index.read_bytes()).hexdigest()} {index.stat().st_size}"
    with release.open("a") as file:
        file.write(f"Architectures: all\nSHA256:\n {checksum} main/binary-all/Packages\n")
    subprocess.run([*gpg, "-o", release.with_name("InRelease"), "--clearsign", release], check=True)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[AptSite]:
    """Serve a vendor's repository, mirrors that have dropped Debian 11, and the archive."""
    folder = tmp_path_factory.mktemp("site")
    (folder / "consul/DEBIAN").mkdir(parents=True, mode=0o755)
    (folder / "consul/DEBIAN/control").write_text(CONTROL)
    subprocess.run(["dpkg-deb", "--build", folder / "consul"], check=True)
    with apt_site(folder, default_address()) as site, tempfile.TemporaryDirectory() as home:
        gpg = ["gpg", "--homedir", home, "--batch", "--passphrase", ""]
        subprocess.run([*gpg, "--quick-generate-key", "test", "ed25519"], check=True)
        subprocess.run([*gpg, "-o", folder / "key.gpg", "--export"], check=True)
        for release in (
            site.add("vendor/debian", "bullseye", origin="Vendor"),
            site.add("mirror/debian", "trixie"),
            site.add("archive/debian", "bullseye", expired=True),
        ):
            publish(release, folder / "consul.deb", gpg)
        subprocess.run(["gpgconf", "--homedir", home, "--kill", "gpg-agent"], check=True)
        site.add("unsigned/debian", "trixie")
        yield site


@pytest.fixture(scope="module")
def registry(site: AptSite) -> Iterator[str]:
    """Create base images that trust only the site's key, and no certificate authority."""
    engine, prefix = Engine(), f"localhost/m{uuid.uuid4().hex[:6]}"
    plain_image = node_image.NodeImages(engine).ensure(None, lambda *_: None)
    for release in ("bullseye", "trixie"):
        script = f"""
            curl -fsS {site.url}/key.gpg | tee /usr/share/keyrings/debian-archive-keyring.* \
                > /etc/apt/trusted.gpg.d/site.gpg
            rm -rf /etc/ssl/certs /etc/apt/sources.list.d/*
            echo deb {site.url}/mirror/debian {release} main > /etc/apt/sources.list
        """
        container = engine.client.containers.run(
            plain_image, [script], entrypoint=["sh", "-ec"], labels={prefix: ""}, detach=True
        )
        try:
            assert container.wait()["StatusCode"] == 0, container.logs()
            container.commit(f"{prefix}/debian", release)
        finally:
            container.remove(force=True)
    yield prefix
    for image in engine.client.images.list(f"{prefix}/debian"):
        engine.client.images.remove(image.tags[0])
    for image in engine.client.images.list(filters={"label": prefix}):
        engine.client.images.remove(image.id)


def run(image: str, script: str, *arguments: str) -> str:
    containers = Engine().client.containers
    command = [script, "sh", *arguments]
    return containers.run(image, command, entrypoint=["sh", "-ec"], remove=True).decode()


@pytest.fixture
def build(
    site: AptSite, registry: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Callable[..., str]:
    """Return a function that builds an image on a host with a mirror, and returns its sources."""
    recipe = Path(shutil.copytree(resource("images", "node"), tmp_path / "recipe"))
    (recipe / "packages.txt").write_text("consul\n")
    # As the package ca-certificates does, replace the authorities of the build.
    (recipe / "setup.sh").write_text(f"rm -rf /etc/ssl/certs  # {tmp_path.name}\n")
    monkeypatch.setattr(node_image, "resource", lambda *_: recipe)
    monkeypatch.setattr(node_image, "host_mirror", partial(host_mirror, apt=tmp_path))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setenv("PROVISION_REGISTRY", registry)
    monkeypatch.setenv("PROVISION_DEBIAN_ARCHIVE", f"{site.url}/archive")

    def build(release: str, mirror: str = "") -> str:
        (tmp_path / "sources.list").write_text(mirror and f"deb {mirror}/debian trixie main\n")
        image = node_image.NodeImages(Engine(), "registry").ensure(release, print)
        return run(image, "apt-get -qq update --error-on=any; cat /etc/apt/sources.list")

    return build


def test_nodes_use_an_https_mirror_of_a_private_authority(site, build, tmp_path, monkeypatch):
    authority = new_authority("mirror")
    (tmp_path / "authority.pem").write_text(authority.certificate)
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "authority.pem"))
    with https_server(site.folder, authority, tmp_path) as (url, _):
        assert f"{url}/mirror/debian" in build("trixie", f"{url}/mirror")


def test_the_base_images_sources_replace_a_mirror_without_debians_signature(site, build):
    assert f"{site.url}/mirror/debian" in build("trixie", f"{site.url}/unsigned")


def test_a_host_without_apt_builds_a_dropped_release_from_the_archive(site, build):
    assert f"{site.url}/archive/debian bullseye" in build("bullseye")


def test_a_failed_build_shows_why_and_leaves_no_container(site, registry, build, monkeypatch):
    monkeypatch.setenv("PROVISION_DEBIAN_ARCHIVE", f"{site.url}/empty")
    with pytest.raises(MachineError, match=r"E: .*mirror/debian bullseye .* a Release file"):
        build("bullseye")
    assert Engine().client.api.containers(all=True, filters={"label": registry}) == []


def test_consul_comes_from_the_archive_and_never_from_a_vendor(site, registry):
    tasks = resource("playbooks", "roles", "consul", "tasks", "distribution.yml").read_text()
    block = yaml.safe_load(tasks)[-1]["block"]
    (download,) = filter(None, (task.get("ansible.builtin.shell") for task in block))
    script = f"""
        sed -i '1i deb {site.url}/vendor/debian bullseye main' /etc/apt/sources.list
        apt-get -qq update
        echo {site.url}/empty | bash -c "$1" 2>&1 || echo failed
        echo {site.url}/archive | bash -c "$1"
        dpkg-deb --field /var/cache/consul-package/consul.deb
    """
    output = run(f"{registry}/debian:trixie", script, download["cmd"])
    assert "/mirror/debian bullseye" in output and "/vendor/" not in output
    assert "consul_source: file\nfailed" in output
    assert output.endswith(CONTROL)
