"""Store the SSH keys and the client certificate of each person with access to a cluster.

Docker does not support revocation lists (https://github.com/moby/moby/issues/27778). It accepts
every certificate that an authority in a file has signed. Each person therefore gets a separate
authority, and revoking access removes this authority from the file. Docker reads the file only when
it starts. The file contains spare authorities, so that granting access needs no restart.
"""

import re
import secrets
import shutil
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from provision.cluster.credentials import certificates
from provision.cluster.credentials.certificates import RENEW_BEFORE as RENEW_BEFORE
from provision.cluster.credentials.certificates import Pair
from provision.errors import UsageError, did_you_mean
from provision.located import dump_data
from provision.machines import ssh_files
from provision.machines.store import ClusterStore

SPARE_AUTHORITIES = 4

FOLDERS = ("grants", "tls/spare")
"""The folders in a cluster's directory that decide who has access."""

_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._@-]{0,63}")


@dataclass(frozen=True, slots=True)
class Grant:
    """The access of a person or a CI job.

    Parameters:
        folder: the folder with the files of the grant.
        ssh_keys: public keys as ``type base64``.
        revoked: whether access is revoked but some nodes still accept it.
    """

    name: str
    folder: Path
    ssh_keys: Sequence[str]
    revoked: bool

    @property
    def certificate(self) -> tuple[Path, Path]:
        """Return the paths of the client certificate and its key."""
        return self.folder / "cert.pem", self.folder / "key.pem"

    @property
    def private_key(self) -> Path:
        """Return the path of the generated SSH key. There is no file if a key was supplied."""
        return self.folder / "id_ed25519"

    @property
    def days_left(self) -> float:
        """Return the days until the client certificate expires."""
        return _read(*self.certificate).days_left()


class Grants:
    """The grants of a cluster, stored in its directory."""

    def __init__(self, store: ClusterStore) -> None:
        self._store = store
        self._folder, self._spares = (store.directory / name for name in FOLDERS)
        self.variables_file = store.secrets.with_name("access.yml")

    def all(self) -> list[Grant]:
        """Return all grants sorted by name, including revoked ones."""
        return [self._load(path.parent) for path in sorted(self._folder.glob("*/id.pub"))]

    def find(self, name: str) -> Grant:
        """Return the grant with this name. Raises UsageError if it does not exist."""
        grants = {grant.name: grant for grant in self.all()}
        if name not in grants:
            raise UsageError(
                f"'{name}' has no access to cluster '{self._store.name}'",
                hint=did_you_mean(name, grants)
                or (
                    f"use one of: {', '.join(grants)}"
                    if grants
                    else "run `provision cluster grant` to grant access"
                ),
            )
        return grants[name]

    def add(self, name: str, ssh_keys: Sequence[str] = ()) -> Grant:
        """Grant access, or update the keys and the certificate of an existing grant.

        Parameters:
            ssh_keys: public keys. If empty, a new grant gets a new key pair, and an existing grant
                keeps its keys.

        Raises:
            UsageError: the name is not valid, a revocation is not complete, or another person has
                the same key.
        """
        existing_grant = self.require_valid(name, ssh_keys)
        folder = self._folder / name
        self._ensure_certificate(name, folder)
        if ssh_keys or existing_grant is None:
            self._write_ssh_keys(name, folder, ssh_keys)
        self.write_variables()
        return self._load(folder)

    def require_valid(self, name: str, ssh_keys: Sequence[str]) -> Grant | None:
        """Raise the errors of ``add``, and return the existing grant with this name."""
        if not _NAME.fullmatch(name):
            raise UsageError(
                f"{name!r} is not a valid name",
                hint="use at most 64 letters, digits and . _ @ -, starting with a letter or digit",
            )
        grants = {grant.name: grant for grant in self.all()}
        existing_grant = grants.pop(name, None)
        if existing_grant is not None and existing_grant.revoked:
            raise UsageError(
                f"the revocation of '{name}' is not complete",
                hint=f"run `provision cluster revoke {name}` to complete it, then grant access "
                "again",
            )
        owners = {key: grant.name for grant in grants.values() for key in grant.ssh_keys}
        owners[" ".join(self._store.ensure_keypair().split()[:2])] = "the cluster itself"
        for key in ssh_keys:
            if key in owners:
                raise UsageError(
                    f"the SSH key already belongs to {owners[key]}",
                    hint="use a separate key per name, so that each one can be revoked",
                )
        return existing_grant

    @property
    def has_spare(self) -> bool:
        """Return whether a new grant needs no restart of Docker."""
        return bool(self._spare_authorities())

    def mark_revoked(self, grant: Grant) -> None:
        """Mark a grant as revoked, so that playbooks remove it from the nodes."""
        self._store.write_file(grant.folder / "revoked", "")
        self.write_variables()

    def forget(self, grant: Grant) -> None:
        """Remove the files of a grant."""
        shutil.rmtree(grant.folder)

    def authorities(self) -> str:
        """Return the additional authorities that Docker must trust, in PEM."""
        paths = [grant.folder / "ca.pem" for grant in self.all() if not grant.revoked]
        paths += sorted(self._spares.glob("*-ca.pem"))
        return "".join(path.read_text(encoding="ascii") for path in paths)

    def refill(self) -> None:
        """Create missing spare authorities. The nodes must then get the new list."""
        for _ in range(SPARE_AUTHORITIES - len(self._spare_authorities())):
            identifier = secrets.token_hex(4)
            pair = certificates.new_authority(f"{self._store.name} guest {identifier}")
            # Write the key first, because a certificate without its key is useless.
            self._store.write_file(self._spares / f"{identifier}-ca-key.pem", pair.key)
            self._store.write_file(self._spares / f"{identifier}-ca.pem", pair.certificate)

    def write_variables(self) -> None:
        """Write the SSH keys to the inventory, for the playbooks."""
        self._store.write_file(self.variables_file, self.variables())

    def variables(self) -> str:
        """Return the text of ``variables_file``."""
        keys = [
            {"name": grant.name, "key": key}
            for grant in self.all()
            if not grant.revoked
            for key in grant.ssh_keys
        ]
        return dump_data({"access_keys": keys})

    def _ensure_certificate(self, name: str, folder: Path) -> None:
        """Create a person's authority and certificate if missing. Renew an expiring certificate."""
        authority = folder / "ca.pem", folder / "ca-key.pem"
        if not all(path.exists() for path in authority):
            if not self._spare_authorities():
                self.refill()
            folder.mkdir(parents=True, exist_ok=True, mode=0o700)
            # Move the key first, so that two people never get the same authority.
            spare_certificate, spare_key = self._spare_authorities()[0]
            spare_key.replace(authority[1])
            spare_certificate.replace(authority[0])
        certificate = folder / "cert.pem", folder / "key.pem"
        if certificates.is_current(certificate, _read(*authority)):
            return
        pair = certificates.new_client(_read(*authority), name, days=365)
        self._store.write_file(certificate[1], pair.key)
        self._store.write_file(certificate[0], pair.certificate)

    def _spare_authorities(self) -> list[tuple[Path, Path]]:
        """Return the certificate and key of each spare authority."""
        keys = sorted(self._spares.glob("*-ca-key.pem"))
        pairs = [(key.with_name(key.name.replace("-ca-key", "-ca")), key) for key in keys]
        return [(certificate, key) for certificate, key in pairs if certificate.exists()]

    def _write_ssh_keys(self, name: str, folder: Path, keys: Sequence[str]) -> None:
        """Write the public keys of a person. Without any, create a key pair."""
        private_key = folder / "id_ed25519"
        if keys:
            private_key.unlink(missing_ok=True)
        else:
            text = ssh_files.new_private_key()
            self._store.write_file(private_key, text)
            keys = (ssh_files.public_key_line(text, "").strip(),)
        self._store.write_file(folder / "id.pub", "".join(f"{key} {name}\n" for key in keys))

    def _load(self, folder: Path) -> Grant:
        lines = (folder / "id.pub").read_text(encoding="utf-8").splitlines()
        keys = tuple(" ".join(line.split()[:2]) for line in lines)
        return Grant(folder.name, folder, keys, (folder / "revoked").exists())


def _read(certificate: Path, key: Path) -> Pair:
    return Pair(certificate.read_text(encoding="ascii"), key.read_text(encoding="ascii"))
