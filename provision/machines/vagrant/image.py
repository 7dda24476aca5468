"""Interpret the value of ``--image`` for VMs: a release, a box's name, a box or a cloud image."""

import hashlib
import os
import platform
import re
from dataclasses import dataclass
from pathlib import Path
from typing import Literal
from urllib.parse import unquote, urlsplit

from provision.errors import UsageError
from provision.machines.download import Checksum, file_name, without_query
from provision.machines.releases import DEFAULT_RELEASE, RELEASES, UBUNTU_RELEASES
from provision.machines.vagrant.programs import output_of

MIRROR_VARIABLE = "PROVISION_CLOUD_IMAGES"
"""Environment variable with the URL of a mirror of Debian's cloud images."""
_MIRROR = "https://cloud.debian.org/images/cloud"
UBUNTU_MIRROR_VARIABLE = "PROVISION_UBUNTU_CLOUD_IMAGES"
_UBUNTU_MIRROR = "https://cloud-images.ubuntu.com"

_ARCHITECTURES = {"x86_64": "amd64", "amd64": "amd64", "aarch64": "arm64", "arm64": "arm64"}
_DISKS = (".qcow2", ".img", ".raw")
_UNSUPPORTED = (".xz", ".gz", ".bz2", ".zst", ".zip", ".iso", ".ova", ".vmdk", ".vdi", ".vhd")
_DIGEST_LENGTHS = {"sha256": 64, "sha512": 128}


@dataclass(frozen=True, slots=True)
class Image:
    """The source of a machine's disk.

    Parameters:
        kind: ``name`` for a box that Vagrant finds by itself.
        box: name of the box in Vagrant.
        url: where to download the file; empty if it is local.
        path: the local file.
        release: the codename, if this is the official cloud image of a release.
    """

    kind: Literal["name", "box", "cloud"]
    box: str
    url: str = ""
    path: Path | None = None
    checksum: Checksum | None = None
    release: str = ""

    def __str__(self) -> str:
        return without_query(self.url) or str(self.path or self.box)


def host_cpu() -> str:
    """Return the kind of this machine's CPU, even if Python runs under Rosetta."""
    if (
        platform.system() == "Darwin"
        and output_of(["/usr/sbin/sysctl", "-n", "hw.optional.arm64"]).strip() == "1"
    ):
        return "arm64"
    return platform.machine()


def architecture() -> str:
    """Return Debian's name of this machine's architecture.

    Raises:
        UsageError: neither VirtualBox nor the official cloud images support it.
    """
    if (name := _ARCHITECTURES.get(host_cpu().lower())) is None:
        raise UsageError(
            f"cloud images can run on amd64 and arm64, but this machine is {platform.machine()}",
            hint="use --driver docker, or --image with a box for this machine",
        )
    return name


def is_file(text: str | None) -> bool:
    """Return whether an image is given as the path or URL of a box or of a cloud image."""
    location = (text or "").partition("#sha")[0]
    name = file_name(location) if "://" in location else location
    # The tag of a container image can end like a file's name.
    return name.lower().endswith((".box", *_DISKS)) and not re.fullmatch(r"[\w./-]+:[\w.-]+", name)


def parse(text: str | None) -> Image:
    """Return the image that a value of ``--image`` describes. None is the default release.

    Raises:
        UsageError: the file does not exist or cannot be used, or the checksum is malformed.
    """
    text = text or DEFAULT_RELEASE
    if text in RELEASES:
        mirror = _mirror(MIRROR_VARIABLE, _MIRROR)
        # The kernel of the smaller variant `genericcloud` has no driver for VirtualBox's disks.
        url = f"{mirror}/{text}/latest/debian-{RELEASES[text]}-generic-{architecture()}.qcow2"
        return Image("cloud", f"provision/debian-{text}", url, release=text)
    if text in UBUNTU_RELEASES:
        folder = f"{_mirror(UBUNTU_MIRROR_VARIABLE, _UBUNTU_MIRROR)}/releases/{text}/release"
        url = f"{folder}/ubuntu-{UBUNTU_RELEASES[text]}-server-cloudimg-{architecture()}.img"
        return Image("cloud", f"provision/ubuntu-{text}", url, release=text)
    location, checksum = _split_checksum(text)
    if location.startswith("file://"):
        location = unquote(urlsplit(location).path)
    is_url = "://" in location
    name = Path(file_name(location) if is_url else location)
    suffix = name.suffix.lower()
    if suffix not in (".box", *_DISKS):
        if checksum or (suffix in _UNSUPPORTED and (is_url or Path(location).exists())):
            raise UsageError(
                f"the image {without_query(location)} is neither a box nor a cloud image",
                hint=f"use a file whose name ends in .box, {', '.join(_DISKS)}; unpack it first "
                "if it is compressed",
            )
        return Image("name", text)
    kind: Literal["box", "cloud"] = "box" if suffix == ".box" else "cloud"
    if not is_url:
        return _local_file(kind, location, checksum)
    _check_url(location, "the image")
    # A query can select a version of the file, or be a signature that changes with every link.
    source = f"{without_query(location)} {checksum.digest}" if checksum else f"{location} "
    version = hashlib.sha256(source.encode()).hexdigest()[:10]
    return Image(kind, f"provision/{_slug(name.stem)}-{version}", location, checksum=checksum)


def _mirror(variable: str, default: str) -> str:
    mirror = (os.environ.get(variable) or default).rstrip("/")
    _check_url(mirror, variable)
    return mirror


def _local_file(kind: Literal["box", "cloud"], location: str, checksum: Checksum | None) -> Image:
    path = Path(location).expanduser().absolute()
    if not path.is_file():
        hint = f"check the path, or run `provision image box --output {location}` to build it"
        raise UsageError(
            f"the {'box' if kind == 'box' else 'image'} {location} does not exist",
            hint=hint if kind == "box" else "check the path",
        )
    # Vagrant caches boxes by name, so the name contains the file's modification time and size.
    version = f"{int(path.stat().st_mtime):x}-{path.stat().st_size:x}"
    if checksum:
        version += f"-{checksum.digest[:10]}"
    return Image(kind, f"provision/{_slug(path.stem)}-{version}", path=path, checksum=checksum)


def _split_checksum(text: str) -> tuple[str, Checksum | None]:
    match = re.fullmatch(r"(.+)#(\w+)[=:](\w*)", text)
    if match is None:
        return text, None
    location, algorithm, digest = match[1], match[2].lower(), match[3].lower()
    if len(digest) != _DIGEST_LENGTHS.get(algorithm) or not re.fullmatch("[0-9a-f]+", digest):
        raise UsageError(
            f"the checksum of the image {without_query(location)} is invalid",
            hint="append #sha256= and 64 hexadecimal digits, or #sha512= and 128 of them",
        )
    return location, Checksum(algorithm, digest)


def _check_url(url: str, subject: str) -> None:
    if not re.fullmatch(r"https?://[^/@\s]+(/[!-~]*)?", url):
        raise UsageError(
            f"{subject} is not a plain http:// or https:// URL without spaces and a password",
            hint="correct the URL, or download the file yourself and use --image with its path",
        )


def _slug(name: str) -> str:
    return re.sub(r"[^\w.-]", "-", name, flags=re.A)
