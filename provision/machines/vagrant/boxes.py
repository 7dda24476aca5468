"""Make sure that Vagrant has the box of an image, without using a registry of boxes."""

import contextlib
import os
import shutil
from collections.abc import Iterator
from pathlib import Path

from provision.errors import MachineError, ProvisionError, UsageError
from provision.machines import download
from provision.machines.driver import Problem, Progress
from provision.machines.filelock import file_lock
from provision.machines.places import cache_directory
from provision.machines.releases import RELEASES, is_ubuntu
from provision.machines.vagrant import appliance, cloud_box, leftovers, virtualbox
from provision.machines.vagrant.image import (
    MIRROR_VARIABLE,
    UBUNTU_MIRROR_VARIABLE,
    Image,
    architecture,
)
from provision.machines.vagrant.work import vagrant_without_machines
from provision.notices import Notice


def find(image: Image, provider: str) -> str | None:
    """Return the name of a box that Vagrant already has for an image, or None.

    For a release of Debian, its box from Vagrant's registry also counts. It exists only for amd64.
    """
    with vagrant_without_machines(provider) as vagrant:
        present = {box.name for box in vagrant.box_list() if box.provider == provider}
    names = [image.box]
    if is_ubuntu(image.release):  # Up to 0.7.0, `--image noble` meant the user's box of this name.
        names.insert(0, image.release)
    elif image.release and architecture() == "amd64":
        names.append(f"debian/{image.release}64")
    return next((name for name in names if name in present), None)


def is_present(name: str | None) -> bool:
    """Return whether Vagrant has a box of this name for VMs."""
    if not name or name in RELEASES or ":" in name or not shutil.which("vagrant"):
        return False
    with contextlib.suppress(ProvisionError), vagrant_without_machines("virtualbox") as vagrant:
        return any(box.name == name and box.provider != "docker" for box in vagrant.box_list())
    return False


def ensure(
    image: Image, provider: str, progress: Progress, *, refresh: bool = False, exact: bool = False
) -> str:
    """Return the name of an image's box. Create the box if Vagrant does not have it.

    Parameters:
        refresh: replace the box with one from the image's current version.
        exact: accept only provision's own box for a release.

    Raises:
        UsageError: the image cannot be used.
        MachineError: the image cannot be downloaded or converted.
    """
    if image.kind == "name":
        return image.box
    waiting = "waiting for another process that prepares a box"
    with file_lock(cache_directory() / "box.lock", lambda _pid: progress("", waiting)):
        name = None if refresh else find(image, provider)
        if name and (name == image.box or not exact):
            return name
        _require_convertible(image, provider)
        file = _file_of(image, progress)
        with (
            _work_folder(provider, progress) as work,
            vagrant_without_machines(provider) as vagrant,
        ):
            if image.kind == "cloud":
                progress("", f"converting the image for {provider}")
                file = cloud_box.build(image, file, provider, work)
            progress("", f"adding the box {image.box} to Vagrant")
            vagrant.box_add(image.box, str(file), provider=provider, force=True)
    return image.box


def require_usable(image: Image, provider: str) -> None:
    """Raise those UsageErrors of ``ensure`` that need no download and no conversion."""
    if image.kind != "name" and not find(image, provider):
        _require_convertible(image, provider)
        if image.path is not None:
            _file_of(image, lambda _machine, _line: None)


def problem(image: Image, provider: str) -> Problem | None:
    """Return why the box of a release or of a name is not available, with the solution."""
    has_catalog = "://" in image.box or os.environ.get("VAGRANT_SERVER_URL")
    try:
        if image.kind == "name" and not has_catalog and not find(image, provider):
            fix = "add it with `vagrant box add`, or give --image the URL or path of the box"
            return Problem(f"Vagrant has no box {image.box} for {provider}", fix)
        if image.release and not find(image, provider):
            _require_convertible(image, provider)
            if not download.cached_file(image.url):
                _checksum_of(image)
    except ProvisionError as error:
        return Problem(error.message, error.hint)
    return None


def _require_convertible(image: Image, provider: str) -> None:
    if image.kind != "cloud" or provider != "virtualbox":
        return
    if architecture() == "arm64" and virtualbox.version() < (7, 1, 6):
        raise UsageError(
            "VirtualBox before 7.1.6 cannot export machines for ARM",
            hint="install the current VirtualBox and Vagrant",
        )
    if architecture() == "amd64" and "-genericcloud-" in str(image):
        raise UsageError(
            f"the kernel of {image} has no driver for VirtualBox's disks",
            hint="use the image with `generic` instead of `genericcloud` in its name",
        )


def _file_of(image: Image, progress: Progress) -> Path:
    """Return the image's file after verifying it. Download it if necessary."""
    if image.path is not None:
        if image.checksum and not image.checksum.matches(image.path):
            raise UsageError(
                f"{image} does not have the {image.checksum.algorithm} checksum "
                f"{image.checksum.digest}",
                hint="check the checksum, or get the file again",
            )
        return image.path
    try:
        checksum = image.checksum or _checksum_of(image)
    except MachineError as error:
        if (file := download.cached_file(image.url)) is None:
            raise
        progress("", Notice.note(f"using the image in the cache, because {error.message}"))
        return file
    return download.download(image.url, checksum, progress)


def _checksum_of(image: Image) -> download.Checksum | None:
    """Return the checksum that the image's server publishes. That of a release must have one."""
    if not image.release:
        return download.published_checksum(image.url)
    variable, listing = MIRROR_VARIABLE, "SHA512SUMS"
    if is_ubuntu(image.release):
        variable, listing = UBUNTU_MIRROR_VARIABLE, "SHA256SUMS"
    hint = (
        f"check the network and HTTPS_PROXY, set {variable} to a mirror, or use --image with a file"
    )
    try:
        checksum = download.published_checksum(image.url)
    except MachineError as error:
        raise MachineError(error.message, hint=hint) from None
    if checksum is None:
        raise MachineError(f"the server of {image} does not list it in {listing}", hint=hint)
    return checksum


@contextlib.contextmanager
def _work_folder(provider: str, progress: Progress) -> Iterator[Path]:
    """Yield an empty folder. Its name is fixed, so that each run cleans up after a killed one."""
    # /tmp may be in memory, and too small for a disk.
    folder = cache_directory() / "box"
    needs_virtualbox = provider == "virtualbox" or folder.exists()

    def remove() -> None:
        if needs_virtualbox:
            appliance.unregister(folder)
        shutil.rmtree(folder, ignore_errors=True)

    if needs_virtualbox:
        leftovers.wait_for_copies(folder, progress)
    remove()
    folder.mkdir(exist_ok=True)
    try:
        yield folder
    except OSError as error:
        raise MachineError(
            f"the box cannot be created in {folder}: {error}",
            hint="free 4 GiB on that disk, or set XDG_CACHE_HOME to a folder on another one",
        ) from error
    finally:
        remove()
