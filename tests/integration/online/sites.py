"""Build local stand-ins for download.docker.com and releases.hashicorp.com."""

import gzip
import hashlib
import subprocess
import tempfile
import zipfile
from email.utils import formatdate
from pathlib import Path

from tests.integration.online.docker_packages import docker_packages
from tests.integration.online.downloads import cached_folder, download
from tests.signing import Signer, new_signer

CONSUL_VERSION = "1.8.7"
"""The newest version of Consul in Debian."""


def download_sites() -> Path:
    """Return a folder with Docker's ``linux/debian/...`` and HashiCorp's ``consul/...``."""
    return cached_folder("sites", _build)


def _build(folder: Path) -> None:
    with new_signer() as signer:
        _build_docker_repository(folder / "linux" / "debian", signer)
        _build_consul_release(folder, signer)


def _build_docker_repository(root: Path, signer: Signer) -> None:
    pool = Path("dists", "bookworm", "pool", "stable", "amd64")
    (root / pool).mkdir(parents=True)
    stanzas = []
    for package in docker_packages():
        file = root / pool / package.name
        file.hardlink_to(package)
        control = subprocess.check_output(["dpkg-deb", "--field", file], text=True)
        data = file.read_bytes()
        digest = hashlib.sha256(data).hexdigest()
        location = f"Filename: {pool / file.name}\nSize: {len(data)}\nSHA256: {digest}\n"
        stanzas.append(control + location)
    release = root / "dists" / "bookworm"
    index = release / "stable" / "binary-amd64" / "Packages"
    index.parent.mkdir(parents=True)
    index.write_text("\n".join(stanzas), encoding="utf-8")
    index.with_suffix(".gz").write_bytes(gzip.compress(index.read_bytes()))
    checksums = "".join(
        f" {hashlib.sha256(file.read_bytes()).hexdigest()} {file.stat().st_size} "
        f"{file.relative_to(release)}\n"
        for file in (index, index.with_suffix(".gz"))
    )
    (release / "Release").write_text(
        "Origin: Docker\nLabel: Docker CE\nSuite: bookworm\nCodename: bookworm\n"
        f"Date: {formatdate(usegmt=True)}\nArchitectures: amd64\nComponents: stable\n"
        f"SHA256:\n{checksums}",
        encoding="ascii",
    )
    signer.gpg("--output", release / "InRelease", "--clearsign", release / "Release")
    (root / "gpg").write_text(signer.key)


def _build_consul_release(folder: Path, signer: Signer) -> None:
    root = folder / "consul" / CONSUL_VERSION
    root.mkdir(parents=True)
    with tempfile.TemporaryDirectory() as scratch:
        (package,) = download("bullseye", ["consul"], Path(scratch))
        subprocess.run(["dpkg-deb", "-x", package, Path(scratch, "root")], check=True)
        archive = root / f"consul_{CONSUL_VERSION}_linux_amd64.zip"
        with zipfile.ZipFile(archive, "w", zipfile.ZIP_DEFLATED, compresslevel=1) as zip_file:
            zip_file.write(Path(scratch, "root", "usr", "bin", "consul"), "consul")
    checksums = root / f"consul_{CONSUL_VERSION}_SHA256SUMS"
    digest = hashlib.sha256(archive.read_bytes()).hexdigest()
    other_archive = f"consul_{CONSUL_VERSION}_darwin_amd64.zip"
    checksums.write_text(
        f"{'0' * 64}  {other_archive}\n{digest}  {archive.name}\n", encoding="ascii"
    )
    signer.sign(checksums)
