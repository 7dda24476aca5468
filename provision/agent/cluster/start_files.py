"""Find and mend the files without which Docker or Consul does not start.

A power cut or a failing disk can damage any of them. None is ever deleted.
"""

from __future__ import annotations

import glob
import json
import os
import re
import stat
import time
from contextlib import suppress
from typing import Any, Callable, Dict, Iterator, List, NamedTuple, Optional

from provision.agent.cluster import file_formats
from provision.agent.cluster.file_formats import (
    UUID,
    is_database,
    is_id,
    is_json,
    is_keyring,
    is_pem,
    is_text,
    read,
)

DAEMON_JSON = "/etc/docker/daemon.json"
CONSUL_CONFIG = "/etc/consul.d/consul.hcl"
_RECORD = "/var/lib/provision/docker/record.json"
_ROOT = "/var/lib/docker"
_CONTAINERD = "/var/lib/containerd/io.containerd"
_ASIDE = ".damaged-"

_DAMAGED_LOG = re.compile(
    r"(?i)irreparable WAL|walpb:|crc mismatch|raft log corrupted|(WAL is|wal:) corrupt"
    r"|wal: (snapshot|file) not found|failed to load any existing snapshots|log not found"
    r"|cannot use none as id|state.commit \d+ is out of range|failed to get last log"
)
OUTSIDE_CAUSE = re.compile(
    r"no space|quota exceeded|read-only|denied|not permitted|in use|too many open|allocate memory"
    r"|input/output error"
)


class File(NamedTuple):
    """A kind of file.

    Parameters:
        cure: ``local`` if the program or ``content`` creates it again, ``role`` if a playbook
            writes it, ``peers`` if only other nodes have its data, or ``person``.
        loss: what the new file lacks.
        fault: ``damaged``, ``missing``, ``unreadable``, or ``rejected`` if it looks intact.
        is_needed: whether it is known that the file has to exist.
    """

    pattern: str
    is_whole: Callable[[str], bool]
    cure: str = "local"
    loss: str = ""
    content: Optional[Callable[[], Optional[str]]] = None
    fault: str = "damaged"
    is_needed: bool = False


def blames_log(error: str) -> bool:
    """Return whether a program's error says that its Raft log is damaged."""
    return bool(_DAMAGED_LOG.search(error)) and not OUTSIDE_CAUSE.search(error)


def _is_unit(path: str) -> bool:
    """Return False only for garbage, and for a beginning of the role's unit."""
    text, start = read(path), b"[Unit]\nDescription=Consul\nDocumentation=https://d"
    return is_text(path) and (not start.startswith(text[: len(start)]) or b"\nWantedBy=" in text)


def docker_root(command_line: str = "") -> str:
    """Return Docker's data folder, without asking the Engine."""
    flag = re.search(r"--data-root[= ](\S+)", command_line)
    with suppress(OSError, ValueError, LookupError, TypeError):
        return flag.group(1) if flag else str(json.loads(read(DAEMON_JSON))["data-root"] or _ROOT)
    return _ROOT


def consul_data(default: str = "/var/lib/consul") -> str:
    """Return the data folder that Consul's configuration names."""
    with suppress(OSError, IndexError):
        return os.fsdecode(re.findall(rb'(?m)^data_dir *= *"(/[^\0\n]*)"$', read(CONSUL_CONFIG))[0])
    return default


def _daemon_json() -> Optional[str]:
    """Return the role's settings, unless something shows that the file had others."""
    settings: Dict[str, Any] = {}
    with suppress(OSError, ValueError, LookupError, TypeError):
        for edit in json.loads(read(_RECORD))["edits"]:
            parent = settings
            for key in edit["path"][:-1]:
                parent = parent.setdefault(key, {})
            key = edit["path"][-1]
            parent[key] = [*parent.get(key, ()), edit["item"]] if "item" in edit else edit["new"]
        text = json.dumps(settings, indent=2, sort_keys=True) + "\n"
        is_plain = os.path.exists(_ROOT + "/swarm/docker-state.json") and not os.path.exists(
            DAEMON_JSON + ".before-provision"
        )
        remains = read(DAEMON_JSON)
        is_overwritten = len(remains) == len(text) and not is_text(DAEMON_JSON)
        if is_plain and (is_overwritten or text.encode().startswith(remains.rstrip(b"\0"))):
            return text
    return None


def of_docker(root: str, node: Dict[str, Any], error: str = "") -> List[File]:
    """Return Docker's files. Those whose damage it may tolerate count only after an ``error``."""
    # Docker writes the node's certificate after its key and the authority.
    has_identity = bool(error) and os.path.exists(root + "/swarm/certificates/swarm-node.crt")
    root = glob.escape(root)
    addresses = {key: node.get(key, "") for key in ("ListenAddr", "AdvertiseAddr", "DataPathAddr")}
    managers = [{"addr": address} for address in node.get("managers", ())]
    # Without its database, containerd deletes the images and the containers' files that it stores.
    has_images = bool(glob.glob(_CONTAINERD + ".snapshotter.*/snapshots/*"))
    store = "person" if has_images else "local"
    files = [
        File(
            DAEMON_JSON,
            is_json,
            "local" if _daemon_json() else "person",
            "settings that were added by hand",
            _daemon_json,
        ),
        File("/etc/docker/key.json", is_json),
        *(File(f"/etc/docker/tls/{name}.pem", is_pem, "role") for name in ("ca", "cert", "key")),
        File(root + "/buildkit/*.db", is_database, loss="the build cache"),
        File(root + "/image/*/repositories.json", is_json, loss="the names of images"),
        File(root + "/network/files/local-kv.db", is_database, loss="networks outside the swarm"),
        File(root + "/volumes/metadata.db", is_database, loss="the labels of volumes"),
        File(root + "/swarm/worker/tasks.db", is_database),
        File(root + "/swarm/docker-state.json", is_json, content=lambda: json.dumps(addresses)),
        File(root + "/swarm/state.json", is_json, content=lambda: json.dumps(managers)),
        *(
            File(f"{root}/swarm/certificates/swarm-{name}", is_pem, "peers", is_needed=has_identity)
            for name in ("node.crt", "root-ca.crt", "node.key")
        ),
        File(root + "/swarm/raft/wal*/*.wal", lambda path: any(read(path, 64)), "peers"),
        File(_CONTAINERD + ".metadata.v1.bolt/meta.db", is_database, store),
        File(_CONTAINERD + ".snapshotter.*/metadata.db", is_database, store),
    ]
    if error:
        files.append(File(root + "/engine-id", is_text))
        files.append(File("/etc/containerd/config.toml", is_text, "person"))
    if blames_log(error):
        files.append(File(root + "/swarm/raft/wal*/*.wal", file_formats.is_swarm_log, "peers"))
        # Docker gives this name to a snapshot with a wrong checksum.
        files.append(File(root + "/swarm/raft/snap*/*.broken", lambda path: False, "peers"))
    return files


def _node_id(data: str, address: str) -> Optional[str]:
    """Return the only ID that Raft has had for an address. A single server needs its old ID."""
    place = re.escape(address.encode())
    pattern = rb'(?s)%s\xa2ID.{2,3}(%s)|"ID":"(%s)","Address":"%s"' % (place, UUID, UUID, place)
    ids = {
        b"".join(match)
        for name in ("raft.db", "wal/*.wal", "snapshots/*/meta.json")
        for path in glob.glob(f"{data}/raft/{name}")
        for match in re.findall(pattern, read(path))
    }
    return ids.pop().decode() if len(ids) == 1 else None


def of_consul(data: str, node: Dict[str, Any], error: str = "") -> List[File]:
    """Return Consul's files, like ``of_docker``."""
    data = glob.escape(data)
    files = [
        *(File(f"/etc/consul.d/{name}.hcl", is_text, "role") for name in ("consul", "join")),
        File("/etc/consul.d/00-provision-token.hcl", is_text, "role"),
        File("/etc/systemd/system/consul.service", _is_unit, "role"),
        *(File(f"/etc/consul.d/tls/{name}.pem", is_pem, "role") for name in ("ca", "cert", "key")),
        File(data + "/node-id", is_id, content=lambda: _node_id(data, node["raft"])),
        File(data + "/*.json", is_json),
        File(data + "/serf/*.keyring", is_keyring),
        File(data + "/services/*", is_json, loss="the registration of one service"),
        File(data + "/checks/*", is_json, loss="the registration of one check"),
        File(data + "/raft/raft.db", is_database, "peers"),
        File(data + "/raft/wal/*.db", is_database, "peers"),
        File(data + "/raft/wal/*.db", lambda path: b"wal-meta" in read(path), "peers"),
        File(data + "/raft/wal/*.wal", lambda path: os.path.getsize(path) > 0, "peers"),
    ]
    if error:
        files += [File(f"/etc/consul.d/*.{end}", is_text, "person") for end in ("hcl", "json")]
    if blames_log(error):
        files.append(File(data + "/raft/wal/*.wal", file_formats.is_consul_log, "peers"))
    if "failed to load any existing snapshots" in error and blames_log(error):
        files.append(File(data + "/raft/snapshots/*/state.bin", lambda path: False, "peers"))
    return files


def damaged(kinds: List[File], error: str = "") -> List[File]:
    """Return the files that are not usable, with their paths.

    Parameters:
        error: why the program has failed. Without one, it may only be slow, and tolerate damage
            inside a database.
    """
    if error:
        databases = [kind for kind in kinds if kind.is_whole is is_database]
        kinds = kinds + [k._replace(is_whole=file_formats.has_intact_pages) for k in databases]
    files: Dict[str, File] = {}
    deadline = time.monotonic() + 2 * file_formats.SECONDS_PER_FILE
    for kind in kinds:
        paths = [path for path in sorted(glob.glob(kind.pattern)) if not os.path.isdir(path)]
        awaits_role = kind.cure == "role" and (
            kind.pattern in error or glob.glob(kind.pattern + _ASIDE + "*")
        )
        if not paths and (kind.is_needed or awaits_role):
            files[kind.pattern] = kind._replace(fault="missing")
        for path in (path for path in paths if path not in files and time.monotonic() < deadline):
            files.update((path, file) for file in _examine(kind._replace(pattern=path)))
    if files or OUTSIDE_CAUSE.search(error) or not re.search("(?i)x509|certificate", error):
        return list(files.values())
    # After a flipped bit, a key and its certificate may each look intact, and no longer match.
    named = [k for k in kinds if (k.is_whole, k.cure) == (is_pem, "role") and k.pattern in error]
    return [kind._replace(fault="rejected") for kind in named]


def _examine(file: File) -> Iterator[File]:
    """Yield a file if it is not usable. One that changes meanwhile is in use."""
    try:
        before = os.stat(file.pattern)
        # A masked unit is a link to a device.
        if stat.S_ISREG(before.st_mode) and not file.is_whole(file.pattern):
            after = os.stat(file.pattern)
            if (before.st_mtime_ns, before.st_size) == (after.st_mtime_ns, after.st_size):
                yield file
    except FileNotFoundError:
        return
    except OSError:  # Its content may be intact, and the disk needs attention.
        yield file._replace(fault="unreadable", cure="person")


def set_aside(path: str, content: Optional[str] = None) -> str:
    """Rename a file or folder, and return its new path. With ``content``, replace it atomically."""
    # Consul reads every file in these folders.
    kept = re.sub(r"/(services|checks)/([^/]+)$", r"/\1-\2", path) + f"{_ASIDE}{time.time():.0f}"
    if content is None:
        os.rename(path, kept)
        return kept
    status, temporary = os.stat(path), kept + ".new"
    with open(os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w") as file:
        os.fchown(file.fileno(), status.st_uid, status.st_gid)
        os.fchmod(file.fileno(), status.st_mode & 0o666)
        file.write(content)
        file.flush()
        os.fsync(file.fileno())
    os.link(path, kept, follow_symlinks=False)
    os.replace(temporary, path)
    return kept
