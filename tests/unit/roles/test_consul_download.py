"""The role consul accepts an archive only by a signed list of hashes, or by the user's hash."""

import hashlib
import re
import threading
from dataclasses import dataclass
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from provision.resources import resource
from tests.signing import Signer, new_signer
from tests.unit.roles.selection import run_in_role

VERSION = "2.1.1"
ARCHIVE = f"consul_{VERSION}_linux_amd64.zip"
LIST = f"consul_{VERSION}_SHA256SUMS"
ORIGINAL, FORGED = b"the original", b"a forgery"


def sha256(content):
    return hashlib.sha256(content).hexdigest()


@dataclass
class Mirror:
    folder: Path
    url: str
    vendor: Signer

    def path(self, name):
        return self.folder / "site" / VERSION / name

    def publish(self, content, name=ARCHIVE):
        self.path(ARCHIVE).write_bytes(content)
        self.path(LIST).write_text(f"{'0' * 64}  {name}.txt\n{sha256(content)}  {name}\n")

    @property
    def accepted(self):
        archive = self.folder / "cache" / ARCHIVE
        return archive.read_bytes() if archive.exists() else None

    def download(self, check=False, **variables):
        """Return the error, or "" if the download passes."""
        variables = {
            "consul_release_url": self.url,
            "consul_signing_key": self.vendor.key,
            "consul_chosen_version": VERSION,
            "consul_download_directory": str(self.folder / "cache"),
            "consul_zip": ARCHIVE,
            **variables,
        }
        tasks = [{"import_tasks": "download.yml"}]
        run = run_in_role(self.folder, "consul", tasks, extra_vars=variables, check=check)
        return run.results("a")[-1]["msg"] if run.exit_code else ""


@pytest.fixture(scope="module")
def vendor():
    with new_signer() as signer:
        yield signer


@pytest.fixture
def mirror(tmp_path, vendor):
    (tmp_path / "site" / VERSION).mkdir(parents=True)
    (tmp_path / "cache").mkdir()
    handler = partial(SimpleHTTPRequestHandler, directory=tmp_path / "site")
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        mirror = Mirror(tmp_path, f"http://127.0.0.1:{server.server_port}", vendor)
        mirror.publish(ORIGINAL)
        vendor.sign(mirror.path(LIST))
        yield mirror
        server.shutdown()


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
def test_an_archive_in_the_signed_list_is_accepted(mirror, newline):
    assert mirror.download(consul_signing_key=mirror.vendor.key.replace("\n", newline)) == ""
    assert mirror.accepted == ORIGINAL


def test_a_dry_run_downloads_nothing(mirror):
    assert mirror.download(check=True) == ""
    assert not any((mirror.folder / "cache").iterdir())


def test_another_archive_is_refused(mirror):
    mirror.path(ARCHIVE).write_bytes(FORGED)
    error = mirror.download()
    assert sha256(ORIGINAL) in error
    assert f"set `consul_checksums: {{{ARCHIVE}: HASH}}`" in error
    assert mirror.accepted is None


def test_a_changed_list_is_refused(mirror):
    mirror.publish(FORGED)
    assert f"the signature of {LIST} is not valid" in mirror.download()
    assert mirror.accepted is None


def test_only_hashicorps_key_counts_by_default(mirror):
    assert f"the signature of {LIST} is not valid" in mirror.download(consul_signing_key="")
    assert mirror.accepted is None


def test_the_signed_list_of_another_release_is_refused(mirror):
    mirror.publish(FORGED, "consul_2.0.3_linux_amd64.zip")
    mirror.vendor.sign(mirror.path(LIST))
    assert f"the signed {LIST} does not list it" in mirror.download()
    assert mirror.accepted is None


def test_a_mirror_without_the_signature_is_told_to_add_it(mirror):
    mirror.path(f"{LIST}.sig").unlink()
    assert f"{LIST}.sig does not exist. Copy that file" in mirror.download()
    assert mirror.accepted is None


def test_files_of_a_refused_attempt_are_replaced(mirror):
    for name in (ARCHIVE, LIST, f"{LIST}.sig"):
        (mirror.folder / "cache" / name).write_bytes(FORGED)
    assert mirror.download() == ""
    assert mirror.accepted == ORIGINAL


def test_the_users_hash_replaces_the_list(mirror):
    mirror.path(f"{LIST}.sig").unlink()
    assert "your own build" in mirror.download(consul_checksums={ARCHIVE: sha256(FORGED)})
    assert mirror.accepted is None
    assert mirror.download(consul_checksums={ARCHIVE: sha256(ORIGINAL)}) == ""
    assert mirror.accepted == ORIGINAL


def test_the_shipped_key_is_hashicorps_release_key(vendor):
    key = resource("playbooks", "roles", "consul", "files", "hashicorp.asc")
    listing = vendor.gpg("--show-keys", "--with-colons", key)
    fingerprints = re.findall(r"(?m)^pub:.*\nfpr:+(\w+)", listing)
    assert fingerprints == ["C874011F0AB405110D02105534365D9472D7468F"]
