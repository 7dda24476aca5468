"""Manage the certificates of a cluster's Docker Engines.

`up` creates missing certificates, and replaces those that expire soon or no longer match.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from pathlib import Path

from provision.cluster.cluster import Cluster
from provision.cluster.credentials import certificates
from provision.cluster.credentials.certificates import RENEW_BEFORE as RENEW_BEFORE
from provision.cluster.credentials.certificates import Pair, is_current
from provision.cluster.credentials.certificates import Write as Write
from provision.cluster.credentials.grants import Grants
from provision.errors import UsageError
from provision.located import dump_data
from provision.machines.driver import ENGINE_PORT
from provision.machines.store import ClusterStore


@dataclass(frozen=True, slots=True)
class TlsFiles:
    """The paths of a cluster's certificates, with the file names that Docker's client expects.

    Parameters:
        directory: the folder for DOCKER_CERT_PATH, with ca.pem, cert.pem and key.pem.
    """

    directory: Path

    @classmethod
    def of(cls, store: ClusterStore) -> TlsFiles:
        return cls(store.directory / "tls")

    @property
    def authority(self) -> tuple[Path, Path]:
        """Return the certificate and the key of the certificate authority."""
        return self.directory / "ca.pem", self.directory / "ca-key.pem"

    @property
    def accepted(self) -> Path:
        """Return the file with all authorities that the Engines trust for client certificates."""
        return self.directory / "clients.pem"

    @property
    def client(self) -> tuple[Path, Path]:
        """Return the certificate and the key of this machine's client."""
        return self.directory / "cert.pem", self.directory / "key.pem"

    def server(self, machine: str) -> tuple[Path, Path]:
        """Return the certificate and the key of a machine's Engine."""
        folder = self.directory / "servers"
        return folder / f"{machine}.pem", folder / f"{machine}-key.pem"

    read = staticmethod(certificates.read)

    @staticmethod
    def certificate(paths: tuple[Path, Path]) -> Pair | None:
        """Return a certificate without its key, which imported clusters may not have."""
        try:
            return Pair(paths[0].read_text(encoding="ascii"), "")
        except FileNotFoundError:
            return None

    @staticmethod
    def write(write: Write, paths: tuple[Path, Path], pair: Pair) -> None:
        """Replace both files. Only their owner can read them."""
        for path, text in zip(paths, (pair.certificate, pair.key), strict=True):
            write(path, text)


@dataclass(frozen=True, slots=True)
class Issued:
    """The certificates that ``ensure`` has issued.

    Parameters:
        authority, client: whether this certificate was newly issued.
        servers: the names of machines with a new certificate.
    """

    authority: bool
    client: bool
    servers: Sequence[str]


@dataclass(frozen=True, slots=True)
class Expiry:
    """The time until a certificate expires.

    Parameters:
        subject: the machine, or a description such as "the client".
        days: the remaining days. The number is negative if the certificate has expired.
        misses: addresses or names of the machine that are not in the certificate.
    """

    subject: str
    days: float
    misses: str = ""

    @property
    def valid(self) -> bool:
        return self.days > 0 and not self.misses

    def __str__(self) -> str:
        if self.misses:
            return f"the certificate of {self.subject} is not for {self.misses}"
        if self.days <= 0:
            return f"the certificate of {self.subject} expired {-self.days:.0f} days ago"
        return f"the certificate of {self.subject} is valid for {self.days:.0f} more days"


def server_names(cluster: Cluster, machine: str) -> list[str]:
    """Return all names and addresses that clients may use for a machine."""
    endpoint = cluster.endpoints[machine]
    sans = {node.name: node.tls_sans for node in cluster.declaration.nodes}
    names = [machine, endpoint.address, endpoint.cluster_address, "localhost", "127.0.0.1"]
    return list(dict.fromkeys(filter(None, [*names, *sans.get(machine, ())])))


def ensure(cluster: Cluster, *, renew: Collection[str] = (), renew_client: bool = False) -> Issued:
    """Issue certificates that are missing, expire soon or no longer match.

    Playbooks copy them to the nodes.

    Parameters:
        renew: machines that get a new certificate even if theirs is still valid.
        renew_client: create a new authority, and reissue all certificates.

    Raises:
        UsageError: the key of the authority is lost.
    """
    files = TlsFiles.of(cluster.store)
    if not renew_client:
        refuse_lost_key(files)
    authority = None if renew_client else files.read(files.authority)
    new_authority = authority is None or authority.days_left() < RENEW_BEFORE
    if authority is None or new_authority:
        authority = certificates.new_authority(f"provision {cluster.name}")
        files.write(cluster.store.write_file, files.authority, authority)
    if new_client := not is_current(files.client, authority):
        client = certificates.new_client(authority, f"{cluster.name} operator")
        files.write(cluster.store.write_file, files.client, client)
    outdated = {*due(cluster), *renew}
    issued_machines = [machine for machine in cluster.endpoints if machine in outdated]
    for machine in issued_machines:
        pair = certificates.new_server(authority, server_names(cluster, machine))
        files.write(cluster.store.write_file, files.server(machine), pair)
    _write_accepted(cluster.store, files, authority)
    variables = {
        "docker_tls": True,
        "docker_tls_files": str(files.directory),
        "docker_tls_clients": files.accepted.name,
    }
    cluster.store.write_file(cluster.store.secrets.with_name("tls.yml"), dump_data(variables))
    return Issued(new_authority, new_client, issued_machines)


def due(cluster: Cluster) -> list[str]:
    """Return the machines whose certificates ``ensure`` would issue by itself."""
    files = TlsFiles.of(cluster.store)
    authority = files.read(files.authority)
    if authority is None or authority.days_left() < RENEW_BEFORE:
        return list(cluster.endpoints)
    return [
        machine
        for machine in cluster.endpoints
        if not is_current(files.server(machine), authority, server_names(cluster, machine))
    ]


def forget(store: ClusterStore, machine: str) -> None:
    """Remove a machine's certificate and key."""
    for path in TlsFiles.of(store).server(machine):
        path.unlink(missing_ok=True)


def expiries(cluster: Cluster) -> list[Expiry]:
    """Return when the CA, client and machine certificates expire."""
    files = TlsFiles.of(cluster.store)
    expirations = []
    for subject, paths in (("the authority", files.authority), ("the client", files.client)):
        if pair := files.certificate(paths):
            expirations.append(Expiry(subject, pair.days_left()))
    for machine in cluster.endpoints:
        if pair := files.certificate(files.server(machine)):
            missing = [name for name in server_names(cluster, machine) if name not in pair.names]
            expirations.append(Expiry(machine, pair.days_left(), ", ".join(missing)))
    return expirations


def client_files(cluster: Cluster, machine: str) -> TlsFiles:
    """Return the certificates for connections to a machine's Engine, after checking them.

    Raises:
        UsageError: a certificate is missing, has expired, or does not match the machine's address.
    """
    hint = f"run `provision machine regenerate-certs {machine}`"
    files = TlsFiles.of(cluster.store)
    if files.read(files.client) is None or files.certificate(files.server(machine)) is None:
        raise UsageError(f"{machine} has no certificates yet", hint=hint)
    for expiry in expiries(cluster):
        if expiry.subject in ("the authority", "the client", machine) and not expiry.valid:
            raise UsageError(str(expiry), hint=hint)
    if not cluster.endpoints[machine].at(ENGINE_PORT)[0]:
        raise UsageError(
            f"{machine} has no address", hint="run `provision status` to see the machines"
        )
    return files


def refuse_lost_key(files: TlsFiles, hint: str = "") -> None:
    """Refuse to replace an authority whose key is missing.

    Raises:
        UsageError: there is a certificate without its key.
    """
    certificate, key = files.authority
    if certificate.exists() and not key.exists():
        raise UsageError(
            f"the key of the certificate authority {certificate} is missing",
            hint=hint
            or "restore the key, or run `provision machine regenerate-certs --client-certs NODE` "
            "to create a new authority for all machines",
        )


def _write_accepted(store: ClusterStore, files: TlsFiles, authority: Pair) -> None:
    grants = Grants(store)
    if not files.accepted.exists():
        grants.refill()
    store.write_file(files.accepted, authority.certificate + grants.authorities())
