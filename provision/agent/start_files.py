"""Find and mend the files without which Docker or Consul does not start.

A power cut or a full disk can leave any of them empty or cut short. None is ever deleted.
"""

from __future__ import annotations

import glob
import json
import os
import re
import struct
import time
from contextlib import suppress
from typing import Any, Callable, Dict, Iterator, List, NamedTuple, Optional

DAEMON_JSON = "/etc/docker/daemon.json"
CONSUL_CONFIG = "/etc/consul.d/consul.hcl"
_RECORD = "/var/lib/provision/docker/record.json"
_ROOT = "/var/lib/docker"
_CONTAINERD = "/var/lib/containerd/io.containerd"
_ASIDE = ".damaged-"
_UUID = rb"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"


class File(NamedTuple):
    """A kind of file.

    Parameters:
        cure: ``local`` if the program or ``content`` creates it again, ``role`` if a playbook
            writes it, ``peers`` if only other nodes have its data, or ``person``.
        loss: what the new file lacks.
    """

    pattern: str
    is_whole: Callable[[str], bool]
    cure: str = "local"
    loss: str = ""
    content: Optional[Callable[[], Optional[str]]] = None


def _read(path: str, size: int = -1) -> bytes:
    with suppress(FileNotFoundError), open(path, "rb") as file:
        return file.read(size)
    return b""


def _is_json(path: str) -> bool:
    with suppress(ValueError):
        json.loads(_read(path))
        return True
    return False


def _is_id(path: str) -> bool:
    return re.search(_UUID, _read(path).lower()) is not None


def _is_pem(path: str) -> bool:
    text = _read(path)
    return 0 < len(re.findall(rb"-----END [A-Z ]+-----", text)) == text.count(b"-----BEGIN")


def _is_unit(path: str) -> bool:
    """Return False only for a beginning of the role's unit."""
    text, start = _read(path).rstrip(b"\0"), b"[Unit]\nDescription=Consul\nDocumentation=https://d"
    return not start.startswith(text[: len(start)]) or b"\nWantedBy=" in text


def is_database(path: str) -> bool:
    """Return whether a Bolt database has all its pages. Bolt initializes an empty file."""
    size = os.path.getsize(path)
    if size < 64:
        return not size
    magic, page_size = struct.unpack_from("=I4xI", _read(path, 64), 16)
    if magic != 0xED0CDAED or size < 2 * page_size:
        return False
    headers = _read(path, page_size + 64)
    pages = max(struct.unpack_from("=Q", headers, at + 56)[0] for at in (0, page_size))
    return bool(size >= pages * page_size)


def docker_root(command_line: str = "") -> str:
    """Return Docker's data folder, without asking the Engine."""
    flag = re.search(r"--data-root[= ](\S+)", command_line)
    with suppress(OSError, ValueError, LookupError, TypeError):
        return flag.group(1) if flag else str(json.loads(_read(DAEMON_JSON))["data-root"] or _ROOT)
    return _ROOT


def consul_data(default: str = "/var/lib/consul") -> str:
    """Return the data folder that Consul's configuration names."""
    with suppress(OSError, IndexError):
        return os.fsdecode(
            re.findall(rb'(?m)^data_dir *= *"(/[^\0\n]*)"$', _read(CONSUL_CONFIG))[0]
        )
    return default


def _daemon_json() -> Optional[str]:
    """Return the role's settings, unless something shows that the file had others."""
    settings: Dict[str, Any] = {}
    with suppress(ValueError, LookupError):
        for edit in json.loads(_read(_RECORD))["edits"]:
            parent = settings
            for key in edit["path"][:-1]:
                parent = parent.setdefault(key, {})
            key = edit["path"][-1]
            parent[key] = [*parent.get(key, ()), edit["item"]] if "item" in edit else edit["new"]
        text = json.dumps(settings, indent=2, sort_keys=True) + "\n"
        is_plain = os.path.exists(_ROOT + "/swarm/docker-state.json") and not os.path.exists(
            DAEMON_JSON + ".before-provision"
        )
        if is_plain and text.encode().startswith(_read(DAEMON_JSON).rstrip(b"\0")):
            return text
    return None


def of_docker(root: str, node: Dict[str, Any]) -> List[File]:
    root = glob.escape(root)
    addresses = {key: node.get(key, "") for key in ("ListenAddr", "AdvertiseAddr", "DataPathAddr")}
    managers = [{"addr": address} for address in node.get("managers", ())]
    # Without its database, containerd deletes the images and the containers' files that it stores.
    has_images = bool(glob.glob(_CONTAINERD + ".snapshotter.*/snapshots/*"))
    store = "person" if has_images else "local"
    return [
        File(
            DAEMON_JSON,
            _is_json,
            "local" if _daemon_json() else "person",
            "settings that were added by hand",
            _daemon_json,
        ),
        File("/etc/docker/key.json", _is_json),
        *(File(f"/etc/docker/tls/{name}.pem", _is_pem, "role") for name in ("ca", "cert", "key")),
        File(root + "/buildkit/*.db", is_database, loss="the build cache"),
        File(root + "/image/*/repositories.json", _is_json, loss="the names of images"),
        File(root + "/network/files/local-kv.db", is_database, loss="networks outside the swarm"),
        File(root + "/volumes/metadata.db", is_database, loss="the labels of volumes"),
        File(root + "/swarm/worker/tasks.db", is_database),
        File(root + "/swarm/docker-state.json", _is_json, content=lambda: json.dumps(addresses)),
        File(root + "/swarm/state.json", _is_json, content=lambda: json.dumps(managers)),
        *(File(f"{root}/swarm/certificates/*.{end}", _is_pem, "peers") for end in ("crt", "key")),
        File(root + "/swarm/raft/wal*/*.wal", lambda path: any(_read(path, 64)), "peers"),
        File(_CONTAINERD + ".metadata.v1.bolt/meta.db", is_database, store),
        File(_CONTAINERD + ".snapshotter.*/metadata.db", is_database, store),
    ]


def _node_id(data: str, address: str) -> Optional[str]:
    """Return the only ID that Raft has had for an address. A single server needs its old ID."""
    place = re.escape(address.encode())
    pattern = rb'(?s)%s\xa2ID.{2,3}(%s)|"ID":"(%s)","Address":"%s"' % (place, _UUID, _UUID, place)
    ids = {
        b"".join(match)
        for name in ("raft.db", "wal/*.wal", "snapshots/*/meta.json")
        for path in glob.glob(f"{data}/raft/{name}")
        for match in re.findall(pattern, _read(path))
    }
    return ids.pop().decode() if len(ids) == 1 else None


def of_consul(data: str, node: Dict[str, Any]) -> List[File]:
    data = glob.escape(data)
    return [
        File("/etc/systemd/system/consul.service", _is_unit, "role"),
        *(File(f"/etc/consul.d/tls/{name}.pem", _is_pem, "role") for name in ("ca", "cert", "key")),
        File(data + "/node-id", _is_id, content=lambda: _node_id(data, node["raft"])),
        File(data + "/*.json", _is_json),
        File(data + "/serf/*.keyring", _is_json),
        File(data + "/services/*", _is_json, loss="the registration of one service"),
        File(data + "/checks/*", _is_json, loss="the registration of one check"),
        File(data + "/raft/raft.db", is_database, "peers"),
        File(data + "/raft/wal/*.db", is_database, "peers"),
        File(data + "/raft/wal/*.db", lambda path: b"wal-meta" in _read(path), "peers"),
        File(data + "/raft/wal/*.wal", lambda path: os.path.getsize(path) > 0, "peers"),
    ]


def damaged(files: List[File]) -> Iterator[File]:
    """Yield the damaged files with their paths, and those that a playbook has yet to replace."""
    for kind in files:
        paths = [path for path in sorted(glob.glob(kind.pattern)) if os.path.isfile(path)]
        if kind.cure == "role" and not paths and glob.glob(kind.pattern + _ASIDE + "*"):
            yield kind
        yield from (kind._replace(pattern=path) for path in paths if not kind.is_whole(path))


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
