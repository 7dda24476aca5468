"""`provision cluster export`: export a cluster as encrypted text for another user."""

import dataclasses
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from provision.cluster.cluster import ACL_SEED, GOSSIP_KEY, Cluster, saved_state
from provision.cluster.commands.sharing import routes, sealed, settings
from provision.cluster.commands.sharing.origin import Origin
from provision.cluster.credentials.grants import Grant, Grants
from provision.cluster.inventories.role_settings import is_declared
from provision.cluster.model.declaration import Declaration
from provision.errors import DataError, UsageError
from provision.located import plain_yaml
from provision.machines import state as states
from provision.machines.driver import Endpoint
from provision.machines.state import ClusterState

SECRETS = "group_vars/all/secrets.yml"
CLUSTER_KEY = "id_ed25519"
"""In an export, this value of ``key_file`` stands for the cluster's own key."""

_FILES = ("id", CLUSTER_KEY, f"{CLUSTER_KEY}.pub", SECRETS)
_FOLDERS = ("host_vars", "tls", "consul", "grants", "registry")


@dataclass(frozen=True, slots=True)
class Exported:
    """The result of an export.

    Parameters:
        text: the encrypted text.
        own_keys: machines that use the user's own SSH key, which is not exported.
    """

    cluster: Cluster
    text: str
    own_keys: Sequence[str]


def export(workspace: Path, name: str, passphrase: str, person: str | None = None) -> Exported:
    """Export a cluster for another user.

    Parameters:
        person: export the access of this person: their keys, and Consul's secrets. The default is
            to export everything, so that the cluster can be taken over.

    Raises:
        UsageError: the cluster is incomplete or imported, the person has no access, or the
            passphrase is too short.
    """
    with Cluster.open_for_change(workspace, name) as cluster:
        cluster.require_nodes()
        cluster.as_machines().require_machines()
        state = saved_state(cluster.store)
        origin = Origin.of_workspace(cluster.store, person or "")
        if person is None:
            cluster.store.require_reviewed()
            bundle = Bundle(origin, _portable_state(state, cluster), dict(_all_files(cluster)))
        else:
            grant = Grants(cluster.store).find(person)
            if grant.revoked:
                raise UsageError(f"the access of '{person}' is revoked")
            ssh_keys = () if grant.private_key.exists() else tuple(grant.ssh_keys)
            files = dict(_files_for_person(cluster, grant))
            nodes = _without_plain_machines(state, cluster.declaration)
            bundle = Bundle(origin, _portable_state(nodes, None), files, ssh_keys)
        own_keys = [
            name
            for name, endpoint in cluster.endpoints.items()
            if not person and _has_own_key(endpoint, cluster)
        ]
        return Exported(cluster, sealed.seal(bundle.dump(), passphrase), own_keys)


def _without_plain_machines(state: ClusterState, declaration: Declaration) -> ClusterState:
    """Return the state for a person, whose keys only the nodes accept."""
    machines = {name: state.machines[name] for name in declaration.names}
    nodes = dataclasses.replace(declaration, plain_machines=())
    return dataclasses.replace(state, declaration=nodes.for_state(), machines=machines)


def _portable_state(state: ClusterState, cluster: Cluster | None) -> ClusterState:
    """Return the state without paths of this machine.

    Parameters:
        cluster: keep references to this cluster's key. Pass None to remove them from a person's
            export.
    """

    def key(endpoint: Endpoint) -> Path | None:
        uses_cluster_key = cluster is not None and not _has_own_key(endpoint, cluster)
        return Path(CLUSTER_KEY) if uses_cluster_key else None

    machines = {
        name: dataclasses.replace(
            record,
            endpoint=dataclasses.replace(
                routes.portable(name, record.endpoint), key_file=key(record.endpoint)
            ),
        )
        for name, record in state.machines.items()
    }
    return routes.without_ssh_options(dataclasses.replace(state, machines=machines))


def _has_own_key(endpoint: Endpoint, cluster: Cluster) -> bool:
    """Return whether a machine uses an SSH key other than the cluster's."""
    return endpoint.key_file != cluster.store.private_key


def _all_files(cluster: Cluster) -> Iterator[tuple[str, str]]:
    root = cluster.store.directory
    paths = [root / name for name in _FILES]
    for folder in _FOLDERS:
        paths += sorted((root / folder).rglob("*"))
    for path in paths:
        if path.is_file():
            yield path.relative_to(root).as_posix(), path.read_text(encoding="utf-8")
    yield from settings.exported(cluster.store)


def _files_for_person(cluster: Cluster, grant: Grant) -> Iterator[tuple[str, str]]:
    """Yield the files for a person, without the keys that are needed to grant access to others."""
    root = cluster.store.directory
    shared_files = [
        root / SECRETS,
        cluster.store.consul_disabled,
        root / "tls" / "ca.pem",
        *(root / "tls" / "servers").glob("*.pem"),
    ]
    shared_files += [root / "consul" / name for name in ("ca.pem", "cert.pem", "key.pem")]
    for path in shared_files:
        if path.is_file() and not path.name.endswith("-key.pem"):
            yield path.relative_to(root).as_posix(), path.read_text(encoding="utf-8")
    personal_files = dict(zip(("tls/cert.pem", "tls/key.pem"), grant.certificate, strict=True))
    if grant.private_key.exists():
        personal_files[CLUSTER_KEY] = grant.private_key
    for name, path in personal_files.items():
        yield name, path.read_text(encoding="utf-8")


# An export may be malicious, so it may contain only these paths, and no hidden files.
_WORD = r"[A-Za-z0-9_@][A-Za-z0-9_.@-]*"
_PATH = re.compile(
    r"id|id_ed25519(?:\.pub)?"
    rf"|host_vars/{_WORD}\.yml|(?:tls|consul|grants|registry|group_vars/all)/(?:{_WORD}/)*{_WORD}"
)

_TEMPLATE = re.compile(r"\{[{%#]")


@dataclass(frozen=True, slots=True)
class Bundle:
    """An exported cluster.

    Parameters:
        state: the state without paths of the exporting machine.
        files: the contents of files by path in the cluster's directory.
        ssh_keys: the person's own public keys. Empty if ``files`` contains the private key.
    """

    origin: Origin
    state: ClusterState
    files: Mapping[str, str]
    ssh_keys: tuple[str, ...] = ()

    def dump(self) -> bytes:
        """Return the export as JSON."""
        document = {
            "origin": dataclasses.asdict(self.origin),
            "state": states.dump(self.state),
            "files": dict(self.files),
            "ssh_keys": list(self.ssh_keys),
        }
        return json.dumps(document).encode()

    @classmethod
    def load(cls, data: bytes) -> Bundle:
        """Read an export from JSON, and refuse unexpected contents.

        Raises:
            DataError: the text is not a valid export.
        """
        try:
            document = json.loads(data)
            bundle = cls(
                Origin(**document["origin"]),
                states.load(document["state"]),
                {str(path): str(text) for path, text in document["files"].items()},
                tuple(map(str, document["ssh_keys"])),
            )
            Declaration.load(bundle.state.declaration)
            state = routes.without_ssh_options(bundle.state)
        except (ValueError, KeyError, TypeError, AttributeError, UsageError) as error:
            raise DataError(f"the export is not valid: {error}") from None
        for path in bundle.files:
            is_generated = path.startswith(settings.FOLDER) and not settings.is_setting(path)
            if not _PATH.fullmatch(path) or (is_generated and path != SECRETS):
                raise DataError(f"the export contains an unexpected file: {path!r}")
        _check_secrets(bundle.files.get(SECRETS, ""))
        _refuse_template("state", states.dump(bundle.state))
        for path, text in bundle.files.items():
            if path.startswith("host_vars/"):
                _check_host_variables(path, text)
            elif not settings.is_setting(path):  # ``settings.take_over`` checks those.
                _refuse_template(path, text)
        return dataclasses.replace(bundle, state=state)


def _check_secrets(text: str) -> None:
    """Refuse templates and unknown names in the secrets, because secrets become variables."""
    try:
        document = plain_yaml(text, SECRETS) or {}
    except DataError:
        document = None
    if not isinstance(document, dict) or any(
        not isinstance(part, str) or "{{" in part or "{%" in part
        for pair in document.items()
        for part in pair
    ):
        raise DataError("the secrets in the export are not plain text")
    for name in document:
        if name not in (GOSSIP_KEY, ACL_SEED) and not name.startswith("swarm_unlock_key"):
            raise DataError(
                f"the secrets in the export contain '{name}', which is not a cluster secret",
                hint=f"remove it from {SECRETS} before you export the cluster",
            )


def _check_host_variables(path: str, text: str) -> None:
    """Allow only known variables. Others could make this machine read a file or run a program."""
    document = plain_yaml(text, path) or {}
    if not isinstance(document, dict) or not all(map(_is_host_setting, map(str, document))):
        raise DataError(
            f"{path} in the export has variables that are not settings of Docker or the swarm",
            hint="remove them before you export the cluster, and set them again after the import",
        )
    _refuse_template(path, json.dumps(document, default=str))


def _is_host_setting(name: str) -> bool:
    return name.startswith("swarm_") or (name.startswith("docker_") and is_declared(name))


def _refuse_template(name: str, text: str) -> None:
    """Refuse text with templates, because the inventory would evaluate them on this machine."""
    if _TEMPLATE.search(text):
        raise DataError(f"the export has a template in {name}")
