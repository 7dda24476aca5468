"""Locks, failing servers and variables, with the real restic that comes first in the PATH."""

import hashlib
import io
import json
import socket
import subprocess
import threading
from base64 import b64decode
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.poly1305 import Poly1305

from provision.data import restic
from provision.data.restic import EmptyInput, Repository, RepositoryError, location, needs_creation
from provision.errors import MachineError, UsageError
from provision.machines.store import ClusterStore

DATA = bytes(range(256)) * 4096
"""More than a pipe holds."""


class Handler(BaseHTTPRequestHandler):
    """restic's REST protocol. The server's ``fault`` can return another status and body."""

    def answer(self, body):
        path = self.server.folder / self.path.removeprefix("/lab/")
        if self.command == "POST":
            path.write_bytes(body)
        elif self.command == "DELETE":
            path.unlink()
        elif path.is_dir():
            return 200, json.dumps([file.name for file in path.iterdir()]).encode()
        elif path.exists():
            first, last = self.headers.get("Range", "bytes=0-")[6:].split("-")
            return 200, path.read_bytes()[int(first) : int(last) + 1 if last else None]
        else:
            return 404, b""
        return 200, b""

    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, body = self.server.fault(f"{self.command} {self.path}") or self.answer(body)
        with suppress(ConnectionError):
            self.send_response(status)
            self.send_header("Content-Length", len(body))
            self.end_headers()
            self.wfile.write(b"" if self.command == "HEAD" else body)

    do_HEAD = do_POST = do_DELETE = do_GET  # noqa: N815


@pytest.fixture
def server(repository, monkeypatch):
    # Without keys, restic would ask a cloud's metadata service for them.
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
        monkeypatch.setenv(name, "dummy")
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.folder, server.fault = Path(repository.location), lambda request: None
        place = f"127.0.0.1:{server.server_port}/lab"
        server.rest = Repository(f"rest:http://ann:secret@{place}", "password")
        server.s3 = Repository(f"s3:http://{place}", "password")
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def store(tmp_path):
    return ClusterStore(tmp_path / "state", "lab")


def save(repository, name="file", tags=("tag",)):
    return repository.store(name, f"host-{name}", tags, lambda pipe: pipe.write(DATA))


def content(repository, snapshot):
    repository.fetch(snapshot, "file", target := io.BytesIO())
    return target.getvalue()


def lock(repository, host, minutes=0):
    """Add the exclusive lock of a process that does not exist here, and return its file."""
    time = (datetime.now(UTC) - timedelta(minutes=minutes)).isoformat()
    fields = {"time": time, "exclusive": True, "hostname": host, "pid": 2**30}
    master, nonce = json.loads(repository.run("cat", "--no-lock", "masterkey")), b"l" * 16

    def encrypted(key, data):
        return Cipher(algorithms.AES(b64decode(key)), modes.CTR(nonce)).encryptor().update(data)

    text = encrypted(master["encrypt"], json.dumps(fields).encode())
    mac_key = b64decode(master["mac"]["r"]) + encrypted(master["mac"]["k"], bytes(16))
    data = nonce + text + Poly1305.generate_tag(mac_key, text)
    (file := Path(repository.location, "locks", hashlib.sha256(data).hexdigest())).write_bytes(data)
    return file


def s3_error(status, code, message):
    body = f"<Error><Code>{code}</Code><Message>{message}</Message></Error>".encode()
    return lambda request: (status, body)


def test_stale_locks_of_this_and_of_other_hosts_stop_nothing(repository, tmp_path, monkeypatch):
    monkeypatch.setattr(restic, "LOCK_TIMEOUT", 0)
    lock(repository, socket.gethostname())
    assert content(repository, save(repository)) == DATA
    lock(repository, "runner", minutes=31)
    repository.run("prune")
    lock(repository, "runner", minutes=31)
    (tmp_path / "file").write_bytes(DATA)
    with (tmp_path / "file").open("rb") as file:
        assert content(repository, repository.store("file", "lab", ["tag"], file)) == DATA


def test_a_live_lock_is_waited_for(repository):
    file, lines = lock(repository, "runner"), []
    waiting = replace(repository, progress=lambda line: (lines.append(line), file.unlink()))
    assert content(repository, save(waiting)) == DATA
    assert lines == [f"waiting up to 35 minutes: {repository} is locked by PID {2**30} on runner"]


def test_a_lock_that_stays_is_reported_instead_of_the_broken_pipe(repository, monkeypatch):
    monkeypatch.setattr(restic, "LOCK_TIMEOUT", 0)
    file = lock(repository, "runner")
    with pytest.raises(RepositoryError, match="is locked by PID"):
        repository.store(
            "file", "lab", ["tag"], lambda pipe: subprocess.run("yes", stdout=pipe, check=True)
        )
    assert file.exists()


@pytest.mark.parametrize("error", [MachineError("gone"), BrokenPipeError(), KeyboardInterrupt()])
def test_a_failing_source_leaves_neither_a_snapshot_nor_a_lock(repository, error):
    def break_off(pipe):
        pipe.write(DATA)
        raise error

    with pytest.raises(type(error)) as raised:
        repository.store("file", "lab", ["tag"], break_off)
    assert raised.value is error
    assert repository.snapshots("tag") == []
    assert not repository.run("list", "--no-lock", "locks")


def test_empty_input_is_no_failure_of_the_repository(repository):
    with pytest.raises(EmptyInput):
        repository.store("file", "lab", ["tag"], lambda pipe: None)


def test_a_policy_sees_one_group_and_deletes_nothing(repository, monkeypatch):
    monkeypatch.setenv("RESTIC_HOST", "laptop")
    monkeypatch.setenv("RESTIC_PROGRESS_FPS", "60")
    assert repository.expired(["a", "b"], {"last": 1}) == []
    for name, tags in (("first", ["a"]), ("second", ["a", "b"]), ("third", ["a", "b", "c"])):
        save(repository, name, tags)
    lock(repository, "runner")
    expired = repository.expired(["a", "b"], {"last": 1})
    _, second, _ = repository.snapshots("a")
    assert expired == [second["id"]]
    assert repository.expired(["a"], {"last": 3}) == repository.expired(["a"], {"last": 0}) == []


def test_a_wrong_key_is_not_a_missing_repository(server, store):
    server.fault = s3_error(403, "InvalidAccessKeyId", "The key ID does not exist in our records.")
    with pytest.raises(RepositoryError, match=r"cannot open the backups.*in our records"):
        server.s3.snapshots("tag")
    with pytest.raises(RepositoryError, match="403 Forbidden") as raised:
        needs_creation(server.rest, store)
    assert "secret" not in raised.value.render()


@pytest.mark.parametrize("kind", ["bucket", "key"])
def test_a_repository_that_a_server_lacks_needs_creation(server, store, kind):
    assert not needs_creation(server.rest, store)
    server.fault = s3_error(404, f"NoSuch{kind.title()}", f"The specified {kind} does not exist")
    assert needs_creation(server.s3, store)
    assert needs_creation(server.rest, store)


def test_a_server_that_refuses_connections_or_hangs_is_reported(unformed, monkeypatch):
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        repository = Repository(f"rest:http://127.0.0.1:{listener.getsockname()[1]}/404", "any")
        with pytest.raises(RepositoryError, match=r"cannot open.*connection refused"):
            repository.snapshots("tag")
        listener.listen()
        monkeypatch.setattr(restic, "OPEN_TIMEOUT", 0.2)
        for command in (Repository.snapshots, save, content):
            with pytest.raises(RepositoryError, match="has not answered within"):
                command(repository, "name")


def test_a_failure_during_a_copy_is_shown_and_retried(server):
    failures, lines = [(503, b"")] * 3, []
    server.fault = lambda request: "POST /lab/data" in request and failures and failures.pop()
    assert content(server.rest, save(replace(server.rest, progress=lines.append))) == DATA
    assert not failures
    assert len(lines) == len(set(lines)) > 0
    assert all("503" in line and "secret" not in line for line in lines)


def test_a_server_that_forbids_deleting_or_writing_fails_the_command(server):
    snapshot = save(server.rest)
    server.fault = lambda request: "DELETE /lab/snapshots" in request and (403, b"")
    with pytest.raises(RepositoryError, match="403") as raised:
        server.rest.run("forget", snapshot)
    assert "--keep" in raised.value.hint
    server.fault = lambda request: "POST" in request and (403, b"")
    with pytest.raises(RepositoryError, match="403") as raised:
        save(server.rest)
    assert "message_type" not in raised.value.message


def test_a_repository_without_its_config_is_not_created_again(repository, store):
    Path(repository.location, "config").unlink()
    for hint in ("remove ", "restore that file"):
        with pytest.raises(RepositoryError, match="`config` is missing") as raised:
            needs_creation(repository, store, init=True)
        assert raised.value.hint.startswith(hint)
        Path(repository.location, "snapshots", "0" * 64).touch()


def test_a_missing_password_file_is_not_a_missing_repository(repository, store, monkeypatch):
    monkeypatch.setenv("RESTIC_PASSWORD_FILE", "file")
    assert not needs_creation(repository, store)
    with pytest.raises(RepositoryError) as raised:
        needs_creation(replace(repository, password=None), store)
    assert "$RESTIC_PASSWORD_FILE" in raised.value.hint


def test_a_file_can_name_the_repository(repository, store, monkeypatch):
    monkeypatch.setenv("RESTIC_REPOSITORY_FILE", "place")
    assert location(store, None) == repository.location
    monkeypatch.delenv("RESTIC_REPOSITORY")
    with pytest.raises(UsageError, match="cannot read the repository's name from place"):
        location(store, None)
    Path("place").write_text("\n")
    with pytest.raises(UsageError, match="one line"):
        location(store, None)
    Path("place").write_text("\ufefflocal:my backups\r\n", encoding="utf-8")
    assert location(store, None) == str(Path.cwd() / "my backups")
    assert location(store, "sftp:host:lab") == "sftp:host:lab"
    assert not needs_creation(repository, store)


def test_restic_has_a_cache_without_the_variable_home(repository, tmp_path, monkeypatch):
    monkeypatch.delenv("HOME")
    monkeypatch.delenv("XDG_CACHE_HOME")
    monkeypatch.setattr(Path, "home", lambda: tmp_path / "account")
    repository.snapshots("tag")
    assert list(tmp_path.glob("account/**/restic"))
