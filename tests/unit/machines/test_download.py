"""Download files into the cache from a server that drops connections."""

import hashlib
import random

import pytest

from provision.errors import MachineError
from provision.machines import download
from provision.machines.download import Checksum
from tests.unit.machines.file_server import file_server

CONTENT = random.Random(1).randbytes(5000)
CHECKSUM = Checksum("sha256", hashlib.sha256(CONTENT).hexdigest())


@pytest.fixture
def server(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr(download, "_PAUSE", 0)
    with file_server() as server:
        server.files["/disk.img"] = CONTENT
        yield server


def get(server, checksum=CHECKSUM, lines=None):
    progress = (lambda *_: None) if lines is None else (lambda _, line: lines.append(line))
    return download.download(f"{server.url}/disk.img?token=secret", checksum, progress)


def interrupt(server, checksum=CHECKSUM):
    server.limits = [1000, 0, 0, 0]
    with pytest.raises(MachineError, match="cannot be downloaded") as caught:
        get(server, checksum)
    assert "resumes" in caught.value.hint
    assert "secret" not in caught.value.render()
    server.requests.clear()


def test_a_file_is_downloaded_once_with_a_progress_bar(server):
    lines = []
    assert get(server, lines=lines).read_bytes() == get(server).read_bytes() == CONTENT
    assert len(server.requests) == 1
    assert lines[-1].startswith("downloading disk.img [####################]")


def test_a_download_continues_as_long_as_data_arrives(server):
    server.limits = [1000] * 4
    assert get(server).read_bytes() == CONTENT
    assert server.requests[-1] == ("/disk.img", "bytes=4000-")


@pytest.mark.parametrize("checksum", [CHECKSUM, None])
def test_the_next_run_resumes_a_download(server, checksum):
    interrupt(server, checksum)
    assert download.cached_file(f"{server.url}/disk.img") is None
    assert get(server, checksum).read_bytes() == CONTENT
    assert server.requests == [("/disk.img", "bytes=1000-")]


def test_parts_of_two_versions_are_not_joined(server):
    interrupt(server, None)
    server.files["/disk.img"] = CONTENT[::-1]
    assert get(server, None).read_bytes() == CONTENT[::-1]


@pytest.mark.parametrize("damage", [bytes(1000), bytes(6000)], ids=["short", "long"])
def test_a_damaged_part_is_downloaded_again(server, tmp_path, damage):
    interrupt(server)
    next(tmp_path.rglob("*.partial")).write_bytes(damage)
    assert get(server).read_bytes() == CONTENT


def test_a_damaged_file_in_the_cache_is_replaced(server):
    get(server).write_bytes(b"damaged")
    assert get(server).read_bytes() == CONTENT


def test_a_file_with_another_checksum_is_discarded(server, tmp_path):
    server.files["/disk.img"] = b"something else"
    with pytest.raises(MachineError, match=f"does not have the sha256 checksum {CHECKSUM.digest}"):
        get(server)
    assert not [*tmp_path.rglob("*.partial"), *tmp_path.rglob("*.complete")]


def test_a_new_version_replaces_the_old_one(server):
    old_file = get(server)
    server.files["/disk.img"] = b"new"
    new_file = get(server, Checksum("sha512", hashlib.sha512(b"new").hexdigest()))
    assert list(old_file.parent.iterdir()) == [new_file]


def test_a_missing_file_is_not_retried(server):
    del server.files["/disk.img"]
    with pytest.raises(download.NotFound, match="404"):
        get(server)
    assert len(server.requests) == 1


@pytest.mark.parametrize(("algorithm", "separator"), [("sha512", "  "), ("sha256", " *")])
def test_checksums_are_read_from_the_lists_of_debian_and_ubuntu(server, algorithm, separator):
    url = f"{server.url}/disk.img"
    assert download.published_checksum(url) is None
    digest = hashlib.new(algorithm, CONTENT).hexdigest()
    lines = f"{'0' * len(digest)}{separator}disk.img.json\n{digest}{separator}disk.img\n"
    server.files[f"/{algorithm.upper()}SUMS"] = lines.encode()
    assert download.published_checksum(url) == Checksum(algorithm, digest)
