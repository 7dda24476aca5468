"""Run a registry that serves ``debian:bookworm``, as Docker Hub does."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import docker

from provision.cluster.credentials.certificates import Pair, new_authority
from provision.machines.debian_sources import host_mirror
from tests.integration.online.downloads import cached_folder, download, unused_port, wait_for_port

BASE = "library/debian:bookworm"

# Make mmdebstrap's image resemble Debian's official one. The configured mirror is unreachable, as
# if a firewall blocked it.
_CUSTOMIZE_IMAGE = r"""
set -e
cd "$1"
printf '#!/bin/sh\nexit 101\n' >usr/sbin/policy-rc.d
chmod 755 usr/sbin/policy-rc.d
echo 'DPkg::Post-Invoke { "rm -f /var/cache/apt/*.bin"; };' >etc/apt/apt.conf.d/docker-clean
rm -f etc/apt/sources.list
printf 'Types: deb\nURIs: http://debian.invalid\nSuites: bookworm\nComponents: main\n' \
    >etc/apt/sources.list.d/debian.sources
mkdir -p usr/local/share/ca-certificates
"""


@contextmanager
def registry() -> Iterator[tuple[str, Pair]]:
    """Run the registry; yield its address, and the certificate authority that its image trusts."""
    folder = cached_folder("registry", _build)
    authority = Pair(*((folder / name).read_text() for name in ("authority.pem", "authority.key")))
    with _serve(folder) as address:
        yield address, authority


@contextmanager
def _serve(folder: Path) -> Iterator[str]:
    address = f"127.0.0.1:{unused_port()}"
    configuration = folder / f"{address}.yml"
    configuration.write_text(
        "version: 0.1\nlog: {accesslog: {disabled: true}, level: error}\n"
        f"storage: {{filesystem: {{rootdirectory: {folder / 'data'}}}}}\n"
        f"http: {{addr: '{address}'}}\n"
    )
    program = folder / "root" / "usr" / "bin" / "docker-registry"
    with subprocess.Popen([program, "serve", configuration]) as process:
        try:
            wait_for_port(address)
            yield address
        finally:
            process.terminate()
            configuration.unlink()


def _build(folder: Path) -> None:
    (package,) = download("bookworm", ["docker-registry"], folder / "downloads")
    subprocess.run(["dpkg-deb", "-x", package, folder / "root"], check=True)
    authority = new_authority("provision tests")
    (folder / "authority.pem").write_text(authority.certificate)
    (folder / "authority.key").write_text(authority.key)
    (folder / "authority.key").chmod(0o600)
    client, root = docker.from_env(), _build_debian(folder)
    with _serve(folder) as address:
        repository, _, tag = f"{address}/{BASE}".rpartition(":")
        client.api.import_image_from_file(str(root), repository, tag, changes=['CMD ["bash"]'])
        try:
            lines = client.api.push(repository, tag, stream=True, decode=True)
            errors = [line["error"] for line in lines if "error" in line]
            assert not errors, errors
        finally:
            client.images.remove(f"{repository}:{tag}")
    root.unlink()


def _build_debian(folder: Path) -> Path:
    mirror = host_mirror("bookworm")
    assert mirror is not None
    hook, root = folder / "hook", folder / "debian.tar"
    hook.write_text(_CUSTOMIZE_IMAGE)
    certificate = folder / "authority.crt"
    certificate.write_text((folder / "authority.pem").read_text())
    command = [
        "mmdebstrap",
        "--quiet",
        "--variant=minbase",
        "--dpkgopt=force-unsafe-io",
        f'--customize-hook=sh {hook} "$1"',
        f"--customize-hook=copy-in {certificate} /usr/local/share/ca-certificates",
        *([f"--keyring={mirror.keyring}"] if mirror.keyring else []),
        "bookworm",
        str(root),
        *mirror.lines,
    ]
    subprocess.run(command, check=True)
    return root
