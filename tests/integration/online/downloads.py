"""Download packages from Debian's mirror.

Results are kept between runs in provision's cache folder.
"""

import re
import shutil
import socket
import subprocess
from collections.abc import Callable, Sequence
from pathlib import Path

import pytest

from provision.machines.debian_sources import host_mirror
from provision.machines.filelock import file_lock
from provision.machines.places import cache_directory
from tests.progress import NOT_RUN
from tests.waiting import eventually

_UNUSABLE = re.compile(
    r"E: (Release file .* (is expired|is not valid yet)|Failed to fetch|The repository ).*"
)


def cached_folder(name: str, make: Callable[[Path], None]) -> Path:
    """Return a cached folder, and create it atomically on first use.

    Parameters:
        make: the function that fills an empty folder.
    """
    root = cache_directory() / "tests"
    root.mkdir(exist_ok=True)
    folder, partial = root / name, root / f"{name}.partial"
    with file_lock(root / f"{name}.lock", lambda pid: None):
        if not folder.is_dir():
            shutil.rmtree(partial, ignore_errors=True)
            partial.mkdir()
            make(partial)
            partial.rename(folder)
    return folder


def unused_port() -> int:
    """Return a TCP port of the loopback interface on which nothing listens."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


def wait_for_port(address: str) -> None:
    """Wait until something listens on ``HOST:PORT``."""
    host, _, port = address.rpartition(":")

    def is_open() -> bool:
        with socket.socket() as connection:
            connection.settimeout(1)
            return connection.connect_ex((host, int(port))) == 0

    eventually(is_open, f"something listens on {address}", interval=0.05)


def skip_if_unusable(release: str, errors: str) -> None:
    """Count the test as not run if apt blames the source. A missing package is still a failure."""
    if match := _UNUSABLE.search(errors):
        pytest.skip(f"{NOT_RUN}, because Debian {release} cannot be used: {match[0]}")


def download(release: str, names: Sequence[str], folder: Path) -> list[Path]:
    """Download packages of a Debian release from this host's mirror. apt verifies them."""
    mirror = host_mirror(release)
    if mirror is None or mirror.keyring is None:
        pytest.fail("this host's apt sources contain no Debian mirror")
    state = folder / f"apt-{release}"
    for path in (state / "lists" / "partial", state / "cache" / "archives" / "partial"):
        path.mkdir(parents=True)
    source = mirror.lines[0].replace("deb ", f"deb [signed-by={mirror.keyring}] ", 1)
    source = source.replace("] [", " ")
    (state / "sources.list").write_text(source + "\n", encoding="ascii")
    options = {
        "APT::Sandbox::User": "",
        "Dir::Etc::SourceList": state / "sources.list",
        "Dir::Etc::SourceParts": "-",
        "Dir::State::Lists": state / "lists",
        "Dir::State::status": "/dev/null",
        "Dir::Cache": state / "cache",
    }
    apt = [
        "env",
        "LC_ALL=C",
        "apt-get",
        "-qq",
        *(f"-o{name}={value}" for name, value in options.items()),
    ]
    target = folder / release
    target.mkdir()
    for command in (["update", "--error-on=any"], ["download", *names]):
        result = subprocess.run([*apt, *command], cwd=target, capture_output=True, text=True)
        if result.returncode:
            skip_if_unusable(release, result.stderr)
        assert result.returncode == 0, f"apt-get {command[0]} of {release}: {result.stderr}"
    return sorted(target.glob("*.deb"))
