"""Backups of the swarm: their contents, and errors for damaged ones."""

import dataclasses
import io
import tarfile
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import NameOID

from provision.cluster.swarm.backup import About, describe, pack, read_backup
from provision.errors import DataError, MachineError, UsageError
from provision.inventory.vault import Vault
from provision.whole_file import replacing

ABOUT = About("lab", "swarm1", "node1", "lab-node-2", "10.0.0.2", "20.10.24", "2026-01-01")


def certificate(swarm: str = "swarm1", role: str = "swarm-manager", node: str = "node1") -> bytes:
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name(
        [
            x509.NameAttribute(NameOID.ORGANIZATION_NAME, swarm),
            x509.NameAttribute(NameOID.ORGANIZATIONAL_UNIT_NAME, role),
            x509.NameAttribute(NameOID.COMMON_NAME, node),
        ]
    )
    now = datetime.now(UTC)
    builder = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(1)
        .not_valid_before(now)
        .not_valid_after(now + timedelta(days=90))
        .sign(key, hashes.SHA256())
    )
    return builder.public_bytes(Encoding.PEM)


def files() -> dict[str, bytes]:
    return {
        "swarm/docker-state.json": b"{}",
        "swarm/certificates/swarm-root-ca.crt": b"root",
        "swarm/certificates/swarm-node.crt": certificate(),
        "swarm/certificates/swarm-node.key": b"-----BEGIN EC PRIVATE KEY-----",
        "swarm/raft/wal-v3-encrypted/0000000000000000-0000000000000000.wal": b"\0" * 5000,
    }


def packed(contents: dict[str, bytes], about: About = ABOUT) -> bytes:
    state, archive = io.BytesIO(), io.BytesIO()
    with tarfile.open(fileobj=state, mode="w:gz") as tar:
        for name, data in contents.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(data)
            tar.addfile(entry, io.BytesIO(data))
    state.seek(0)
    pack(state, about, archive)
    return archive.getvalue()


def test_a_backup_contains_its_origin() -> None:
    about = describe(packed(files()))
    assert about == dataclasses.replace(ABOUT, expires=about.expires)
    assert about.expires
    lines = "\n".join(about.lines())
    assert "lab-node-2 at 10.0.0.2 (node1), Docker 20.10.24" in lines
    assert "unlock key   none" in lines


def test_a_backup_is_a_tar_gz_with_dockers_directory() -> None:
    with tarfile.open(fileobj=io.BytesIO(packed(files()))) as tar:
        assert tar.getnames()[0] == "backup.json"
        state = tar.extractfile("swarm/docker-state.json")
        assert state is not None
        assert state.read() == b"{}"


def test_an_encrypted_key_means_that_autolock_is_on() -> None:
    contents = files()
    contents["swarm/certificates/swarm-node.key"] = b"-----BEGIN ENCRYPTED PRIVATE KEY-----"
    assert describe(packed(contents)).locked


def _without(name: str) -> Callable[[dict[str, bytes]], None]:
    def change(contents: dict[str, bytes]) -> None:
        del contents[next(path for path in contents if path.endswith(name))]

    return change


def _with_certificate(pem: bytes) -> Callable[[dict[str, bytes]], None]:
    def change(contents: dict[str, bytes]) -> None:
        contents["swarm/certificates/swarm-node.crt"] = pem

    return change


@pytest.mark.parametrize(
    ("change", "message"),
    [
        (_without(".wal"), "lacks swarm/raft/wal-v3-encrypted"),
        (_without("swarm-node.key"), "lacks swarm/certificates/swarm-node.key"),
        (
            _with_certificate(certificate(swarm="swarm2")),
            "certificate of swarm-manager node1 of swarm2",
        ),
        (_with_certificate(certificate(role="swarm-worker")), "certificate of swarm-worker"),
        (_with_certificate(b"none"), "cannot be read"),
    ],
)
def test_incomplete_backups_are_refused_with_the_reason(
    change: Callable[[dict[str, bytes]], None], message: str
) -> None:
    contents = files()
    change(contents)
    with pytest.raises(MachineError, match=message):
        describe(packed(contents))


def test_damage_at_any_place_is_noticed() -> None:
    archive = packed(files())
    for damaged_archive in (b"", b"text", archive[: len(archive) // 2], archive[:-4]):
        with pytest.raises(MachineError, match="damaged"):
            describe(damaged_archive)


def test_a_manager_cannot_plant_other_files_in_a_backup() -> None:
    link = tarfile.TarInfo("swarm/worker")
    link.type, link.linkname = tarfile.SYMTYPE, "/etc"
    for member in (
        link,
        tarfile.TarInfo("swarm/../../etc/passwd"),
        tarfile.TarInfo("/etc/passwd"),
    ):
        buffer = io.BytesIO()
        with tarfile.open(fileobj=buffer, mode="w:gz") as tar:
            tar.addfile(member)
        with pytest.raises(MachineError, match="does not belong to the swarm's state"):
            pack(io.BytesIO(buffer.getvalue()), ABOUT, io.BytesIO())
        with pytest.raises(MachineError, match="does not belong to the swarm's state"):
            describe(buffer.getvalue())


def test_an_archive_without_origin_is_refused() -> None:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w:gz") as tar:
        tar.addfile(tarfile.TarInfo("swarm/state.json"))
    with pytest.raises(MachineError, match="`provision swarm backup` did not create this file"):
        describe(buffer.getvalue())


def test_an_encrypted_backup_needs_its_password(tmp_path: Path) -> None:
    archive = packed(files())
    file = tmp_path / "backup"
    file.write_text(Vault({"default": "right"}).encrypt(archive))
    assert read_backup(file, Vault({"default": "right"})) == archive
    with pytest.raises(DataError, match="no vault password was given"):
        read_backup(file)
    with pytest.raises(DataError, match="no vault password decrypts"):
        read_backup(file, Vault({"default": "wrong"}))
    with pytest.raises(UsageError, match="cannot read"):
        read_backup(tmp_path / "absent")


def test_a_complete_file_replaces_the_old_one_and_is_private(tmp_path: Path) -> None:
    file = tmp_path / "backups" / "a.snap"
    with replacing(file) as part:
        part.write_text("whole")
        assert not file.exists()
    assert file.read_text() == "whole"
    assert file.stat().st_mode & 0o777 == 0o600
    assert list(file.parent.iterdir()) == [file]


def test_an_error_keeps_the_old_file(tmp_path: Path) -> None:
    file = tmp_path / "a.snap"
    file.write_text("old")
    with pytest.raises(MachineError), replacing(file) as part:
        part.write_text("half")
        raise MachineError("the snapshot broke off")
    assert file.read_text() == "old"
    assert list(tmp_path.iterdir()) == [file]


def test_a_folder_that_is_not_writable_is_an_error(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    with (
        pytest.raises(UsageError, match=r"cannot write .*/file/a\.snap"),
        replacing(tmp_path / "file" / "a.snap"),
    ):
        pytest.fail("nothing was to be written")


def test_a_consul_snapshot_is_recognized() -> None:
    snapshot = io.BytesIO()
    with tarfile.open(fileobj=snapshot, mode="w:gz") as tar:
        for name in ("meta.json", "state.bin", "SHA256SUMS"):
            tar.addfile(tarfile.TarInfo(name))
    with pytest.raises(UsageError, match="this is a Consul snapshot"):
        describe(snapshot.getvalue())
