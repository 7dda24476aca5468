"""The state directory of a cluster. Other tools can read several of its files.

WORKSPACE/clusters/NAME/            0700
    state.json                      the declared cluster and its machines
    id                              random ID; distinguishes clusters with the same name
    id_ed25519, id_ed25519.pub      the cluster's SSH key pair
    known_hosts, ssh_config         for ``ssh -F .../ssh_config MACHINE``
    inventory.yml                   for ``ansible-inventory -i``
    group_vars/all/secrets.yml      0600
    group_vars/all/tls.yml          location of the nodes' certificates
    group_vars/all/proxies.yml      0600: proxies that the nodes use for downloads
    host_vars/MACHINE.yml           settings of one machine's Docker Engine
    tls/                            CA, client and server certificates with their keys
    consul/disabled                 exists if the cluster is declared without Consul
    grants/NAME/                    one person's credentials: SSH key, CA, client certificate
    first-bootstrap                 exists while the first ``bootstrap`` has not formed Consul
    joining-consul                  the nodes that ``bootstrap swarm`` has begun to join to Consul
    taken-over                      when this workspace took the cluster over from another one
    reclaiming                      exists while ``cluster reclaim`` has not finished
    unreviewed/                     imported settings that the user has to review
    imported.json                   home of the cluster, if it is not this workspace
    facts/, tree/, log_plays/       what a rehearsal or a test stores by host name
    retry/                          the retry files of a test with ansible-playbook
    links                           the ``.provision`` folders that have links to files here
    tunnels/                        the SSH tunnels that are open in the background
    projects                        the folders of the projects to which the cluster belongs
    snapshots/                      see provision/cluster/snapshot_files.py
    backups/format-N/               the files of an earlier format, from before their migration
"""

import json
import re
import secrets
import shlex
import shutil
import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path

from provision import whole_file
from provision.errors import DataError, Location, UsageError
from provision.located import dump_data, plain_yaml
from provision.machines import places, ssh_files, state
from provision.machines.driver import Endpoint
from provision.machines.filelock import file_lock
from provision.machines.state import ClusterState, MachineRecord
lazy from provision.installed_ansible import ansible_command, how_to_run

__all__ = ["ClusterState", "ClusterStore", "MachineRecord"]

# A machine's name is NAME-node-N. It must be a valid host name, with at most 63 characters.
_NAME = re.compile(r"[a-z0-9](?:[a-z0-9-]{0,38}[a-z0-9])?")

REGAIN_HINT = (
    "run `provision cluster import --take-over FILE` if you have an export, or else `provision "
    "cluster reclaim`; both keep the cluster's data"
)
"""The advice for a cluster whose state is lost."""

_GITIGNORE = ".gitignore"
_MIGRATION = threading.Lock()  # A command writes files from one thread per machine.


def rename_hint(path: Path) -> str:
    """Return the advice to set a damaged file aside, which keeps it for a later repair."""
    target = path.with_name(f"{path.name}.damaged")
    return f"run `{shlex.join(['mv', '-i', str(path), str(target)])}`"


class ClusterStore:
    """The files of one cluster.

    To change the state, lock it, read it and write it, in this order. Any other order raises an
    error, because it could overwrite the changes of another process.

    A state in an earlier format stays on disk until the first write under the lock. Until then, the
    release that wrote it can still use the cluster.

    Parameters:
        root: the workspace folder; it does not have to exist.
        name: name of the cluster.

    Raises:
        UsageError: the name cannot be part of a host name.
    """

    def __init__(self, root: Path, name: str) -> None:
        self.check_name(name)
        self.name = name
        self._is_locked = False
        self._read_unlocked = False
        self.has_written = False  # since the lock was taken
        self.root = root.absolute()
        self.directory = places.cluster_folder(root, name)
        self.state_file = self.directory / "state.json"
        self.identity_file = self.directory / "id"
        self.private_key = self.directory / "id_ed25519"
        self.public_key = self.directory / "id_ed25519.pub"
        self.known_hosts = self.directory / "known_hosts"
        self.ssh_config = self.directory / "ssh_config"
        self.inventory = self.directory / places.INVENTORY
        self.pending_handlers = self.directory / places.PENDING_HANDLERS_FILE
        self.secrets = self.directory / "group_vars" / "all" / "secrets.yml"
        self.consul_disabled = self.directory / "consul" / "disabled"
        self.first_bootstrap = self.directory / "first-bootstrap"
        self.joining_consul = self.directory / "joining-consul"
        self.imported = self.directory / "imported.json"
        self.unreviewed = self.directory / "unreviewed"
        self.links = self.directory / "links"
        self.reclaiming = self.directory / "reclaiming"
        self._taken_over = self.directory / "taken-over"

    @staticmethod
    def check_name(name: str) -> None:
        """Raise UsageError if a cluster cannot have this name."""
        if not _NAME.fullmatch(name):
            raise UsageError(
                f"{name!r} is not a valid cluster name",
                hint="use at most 40 lower-case letters, digits and inner hyphens, because "
                "the host names of its machines begin with it",
            )

    @staticmethod
    def names(root: Path) -> list[str]:
        """Return the names of all clusters in a workspace, sorted."""
        return places.cluster_names(root)

    @contextmanager
    def lock(self, *, imported: bool = False) -> Iterator[None]:
        """Lock the cluster, so that no other provision process changes it or its nodes.

        A directory that did not exist before is removed again if no state was written.

        Parameters:
            imported: whether to allow a cluster whose home is another workspace.

        Raises:
            UsageError: another process has the lock, or the cluster's home is another workspace.
        """

        def refuse(pid: str) -> None:
            raise UsageError(
                f"another provision process ({pid}) is working on cluster '{self.name}'",
                hint=f"wait until it has finished; run `ps -fp {pid}` to see it",
            )

        if self._read_unlocked:
            raise RuntimeError("the state was read before it was locked, so it may be out of date")
        if not imported:
            self.require_home()
        folders = (self.directory, self.directory.parent, self.root)
        new_folders = [folder for folder in folders if not folder.exists()]
        self._make_directory()
        with file_lock(self.directory / "lock", refuse):
            self._is_locked, self.has_written = True, False
            try:
                yield
            finally:
                self._is_locked = False
                if self.directory in new_folders and not self.state_file.exists():
                    self.remove()
                    with suppress(OSError):  # another cluster uses the folder by now
                        for folder in new_folders[1:]:
                            if [entry.name for entry in folder.iterdir()] == [_GITIGNORE]:
                                (folder / _GITIGNORE).unlink()
                            folder.rmdir()

    def read(self) -> ClusterState | None:
        """Return the state, or None if the cluster has none yet.

        Raises:
            DataError: the file is damaged or has a later format; the hint says how to continue.
        """
        self._read_unlocked |= not self._is_locked
        try:
            content = self.state_file.read_bytes()
        except FileNotFoundError:
            return None
        try:
            return state.load(content.decode())
        except state.StateVersionError as error:
            raise DataError(
                f"the state of cluster '{self.name}' was written by a later version: {error}",
                at=Location(str(self.state_file)),
                hint="upgrade provision, and keep this file as it is",
            ) from error
        except (ValueError, RecursionError) as error:
            raise self.damaged(error) from error

    def damaged(self, reason: Exception) -> DataError:
        """Return the error for a damaged state, with a hint on how to continue."""
        at = Location(str(self.state_file))
        if isinstance(reason, json.JSONDecodeError):
            at = Location(str(self.state_file), reason.lineno, reason.colno)
        rebuild = (
            "`provision cluster import FILE`"
            if self.imported.exists()
            else "`provision cluster import --take-over FILE` if you have an export, or else "
            "`provision cluster reclaim`, which reads the nodes and their roles from the machines"
        )
        return DataError(
            f"the state of cluster '{self.name}' is damaged: {reason}",
            at=at,
            hint=f"correct the file, or {rename_hint(self.state_file)}, then {rebuild}",
        )

    def write(self, new: ClusterState) -> None:
        """Replace the state atomically."""
        if not self._is_locked:
            raise RuntimeError("the state of a cluster can only be written under its lock")
        self._write(self.state_file, state.dump(new))

    def forget_state(self) -> None:
        """Remove only the state. The keys and the ID are still valid for existing machines."""
        self.state_file.unlink(missing_ok=True)

    def read_identity(self) -> str:
        """Return the cluster's random ID, or "" if it has none yet."""
        try:
            return self.identity_file.read_text("ascii", errors="replace").strip()
        except FileNotFoundError:
            return ""

    def ensure_identity(self) -> str:
        """Return the cluster's random ID, and create it on first use."""
        if not (identity := self.read_identity()):
            identity = secrets.token_hex(16)
            self._write(self.identity_file, identity + "\n")
        return identity

    def taken_over(self) -> int:
        """Return when this workspace took the cluster over, in microseconds since 1970, or 0."""
        try:
            return int(self._taken_over.read_bytes())
        except FileNotFoundError, ValueError:
            return 0

    def take_over(self, *, after: int = 0) -> None:
        """Record that this workspace is the cluster's home from now on.

        Parameters:
            after: the ``taken_over`` of the previous home, whose clock may be ahead.
        """
        moment = max(time.time_ns() // 1000, after + 1, self.taken_over() + 1)
        self._write(self._taken_over, f"{moment}\n")

    def ensure_keypair(self) -> str:
        """Return the cluster's public SSH key as one line, and create the key pair on first use.

        Raises:
            DataError: the private key is damaged.
        """
        comment = f"provision-{self.name}"
        try:
            private = self.private_key.read_text(encoding="ascii", errors="replace")
        except FileNotFoundError:
            private = ssh_files.new_private_key()
            self._write(self.private_key, private)
            self.public_key.unlink(missing_ok=True)
        if self.public_key.exists():
            return self.public_key.read_text(encoding="ascii", errors="replace").strip()
        try:
            public = ssh_files.public_key_line(private, comment)
        except ValueError as error:
            raise DataError(
                "the cluster's SSH key is damaged",
                at=Location(str(self.private_key)),
                hint="restore the file from a backup; if you have none, "
                f"{rename_hint(self.private_key)}, then `provision up`, which creates a new key",
            ) from error
        self._write(self.public_key, public + "\n")
        return public

    def write_known_hosts(self, endpoints: Mapping[str, Endpoint]) -> None:
        """Pin the host keys of the machines.

        Parameters:
            endpoints: maps machine names to endpoints.
        """
        self._write(self.known_hosts, ssh_files.known_hosts_text(endpoints))

    def write_ssh_config(self, endpoints: Mapping[str, Endpoint]) -> None:
        """Write the configuration file for ``ssh -F``.

        Parameters:
            endpoints: maps machine names to endpoints.
        """
        self._write(self.ssh_config, ssh_files.ssh_config_text(endpoints, self.known_hosts))

    def write_inventory(self, text: str) -> None:
        """Write the inventory, given as YAML text."""
        self._write(self.inventory, text)

    def read_secrets(self) -> dict[str, str]:
        """Return the cluster's secrets, or an empty dictionary if it has none.

        Raises:
            DataError: the file is encrypted or is not a YAML mapping.
        """
        at = Location(str(self.secrets))
        try:
            text = self.secrets.read_text(encoding="utf-8")
        except FileNotFoundError:
            return {}
        except UnicodeDecodeError:
            raise DataError("the cluster's secrets are not UTF-8 text", at=at) from None
        if text.startswith("$ANSIBLE_VAULT"):
            raise DataError(
                "the cluster's secrets are encrypted",
                at=at,
                hint=how_to_run(ansible_command("ansible-vault", "decrypt", str(self.secrets))),
            )
        try:
            document = plain_yaml(text, str(self.secrets)) or {}
        except DataError as error:
            where = f" (line {error.at.line})" if error.at and error.at.line else ""
            # The parser's message and the location would quote the secrets.
            raise DataError(f"the cluster's secrets are not YAML{where}", at=at) from None
        if not isinstance(document, dict):
            raise DataError("the cluster's secrets are not a mapping", at=at)
        return {str(key): str(value) for key, value in document.items()}

    def write_secrets(self, secrets: Mapping[str, str]) -> None:
        """Replace the cluster's secrets. Only the owner can read the file."""
        self._make_directory()
        self.secrets.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        self._write(self.secrets, dump_data(dict(secrets)))

    def write_file(self, path: Path, text: str) -> None:
        """Replace a file in the cluster's directory. Only the owner can read the file."""
        self._make_directory()
        path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        self._write(path, text)

    def remove(self) -> None:
        """Remove the cluster's directory with all its files."""
        with suppress(FileNotFoundError):
            shutil.rmtree(self.directory)

    def require_reviewed(self) -> None:
        """Raise UsageError if a command would do without settings that an import has held back."""
        if files := [str(path) for path in sorted(self.unreviewed.rglob("*")) if path.is_file()]:
            raise UsageError(
                f"nothing was changed, because these imported settings of cluster '{self.name}' "
                f"are not reviewed: {', '.join(files)}",
                hint=f"read each file, then move it to {self.secrets.parent}, or delete it",
            )

    def require_home(self) -> None:
        """Raise UsageError if the cluster was imported."""
        if not self.imported.exists():
            return
        with suppress(OSError, ValueError, KeyError):
            home = str(json.loads(self.imported.read_text(encoding="utf-8"))["home"])
            raise UsageError(
                f"cluster '{self.name}' was imported, and its nodes can only be changed in its "
                f"managing workspace, {home}",
                hint="run `provision cluster import --take-over FILE` to manage it from this "
                "workspace, if the other one is lost",
            )
        raise UsageError(
            f"cluster '{self.name}' was imported",
            hint="run `provision cluster import FILE` to import it again",
        )

    def _make_directory(self) -> None:
        clusters = self.directory.parent
        for parent in (clusters.parent, clusters):
            # Set the mode, because umask 002 gives write access to the primary group. After
            # `newgrp docker`, other users share that group.
            parent.mkdir(parents=True, exist_ok=True, mode=0o755)
        self.directory.mkdir(exist_ok=True)
        self.directory.chmod(0o700)
        # $PROVISION_DIR may be a folder that also contains other files of the user.
        folder = clusters.parent if clusters.parent.name == places.WORKSPACE else clusters
        with suppress(FileExistsError), (folder / _GITIGNORE).open("x") as file:
            file.write("# Private keys and tokens: never commit them.\n*\n")

    def _migrate(self) -> None:
        """Bring a state in an earlier format to the current one, and keep a copy of the old files.

        The state is replaced last, so that the next command repeats an interrupted migration. The
        copy has no keys and secrets, because it would keep them after a rotation.
        """
        try:
            text = self.state_file.read_text(encoding="utf-8")
            version = state.format_of(json.loads(text))
        except FileNotFoundError:
            return
        except ValueError, RecursionError:
            self.read()  # This raises the error with a hint.
            raise
        if version == state.VERSION:
            return
        migrated = self.read()
        assert migrated is not None
        copy = self.directory / "backups" / f"format-{version}"
        for folder in (copy.parent, copy):
            folder.mkdir(exist_ok=True, mode=0o700)
        for file in (self.directory / places.SERVERS_FILE, self.state_file):
            if file.exists():
                whole_file.write(copy / file.name, file.read_bytes(), durable=True)
            else:  # The user may have gone back and upgraded again.
                (copy / file.name).unlink(missing_ok=True)
        whole_file.write(self.state_file, state.dump(migrated), durable=True)

    def _write(self, path: Path, text: str) -> None:
        self._make_directory()
        if self._is_locked and not self.has_written:
            with _MIGRATION:
                self._migrate()
                self.has_written = True
        whole_file.write(path, text, durable=True)
