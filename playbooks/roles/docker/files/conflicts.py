"""Find the reasons why the merged configuration would stop Docker or harm what it runs.

Each function yields sentences that name the setting, its file and the fix.
"""

from __future__ import annotations

import contextlib
import glob
import json
import os
import re

import daemon_json
import engine_unit
import node_files
from node_files import DAEMON_JSON, ROOT

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from configure import Json, Node
    from daemon_json import Settings

_LIVE_RESTORE = ("live-restore", "true")
_KEEP_TLS = "or set docker_tls=false to keep Docker's addresses and certificates as they are"


def find(node: Node, merged: Settings, request: Json) -> list[str]:
    """Return all conflicts.

    Parameters:
        node: the present configuration.
        merged: the future content of daemon.json.
    """
    found = [*_flags(node, merged), *_swarm(node, merged, request), *storage(node, merged)]
    if request["tls_port"]:
        found += [*_certificates(node, request), *_addresses(node, merged, request["tls_port"])]
    elif not request.get("has_cluster", True):
        found += _port_of_cluster(node)
    found += _metrics(node, merged, request)
    found += [
        f"{path} was not written by provision, which needs this name. Rename the file."
        for path in request["files"]
        if node.is_foreign(path) and "/tls/" not in path
    ]
    if os.path.exists(ROOT + "/var/snap/docker/current"):
        found.append("Docker is installed as a snap. Move its data to a Docker from a package.")
    if not found and daemon_json.differences(node.settings, merged):
        found += _validation(merged, request)
    return list(dict.fromkeys(found))


def _flags(node: Node, merged: Settings) -> Iterator[str]:
    for key, value, path in node.flags or ():
        if key == "config-file" and value != DAEMON_JSON:
            yield f"{path} lets Docker read {value}. Move that file to {DAEMON_JSON}."
        elif key in merged and not key.startswith("tls"):
            yield (
                f"{path} sets {key} on Docker's command line, and Docker does not start if "
                f"daemon.json has it too. Move the setting to {DAEMON_JSON}."
            )


def _swarm(node: Node, merged: Settings, request: Json) -> Iterator[str]:
    paths = [path for key, value, path in node.flags or () if (key, value) == _LIVE_RESTORE]
    if merged.get("live-restore") and "live-restore" not in request["options"]:
        paths.append(DAEMON_JSON)
    for path in paths if request["swarm"] else ():
        yield f"live-restore in {path} excludes swarm mode. Remove it."


def _certificates(node: Node, request: Json) -> Iterator[str]:
    own = {key: node.own[key] for key in ("tls", *daemon_json.TLS) if node.own.get(key)}
    places = [path for key, _, path in node.flags or () if key.startswith("tls")]
    if own and any(own.get(key) != request["wanted"].get(key) for key in daemon_json.TLS):
        places.append(DAEMON_JSON)
    places += [path for path in request["files"] if "/tls/" in path and node.is_foreign(path)]
    if places:
        yield (
            f"Docker has its own TLS settings in {', '.join(dict.fromkeys(places))}, and "
            f"provision's certificates would lock out its clients. Remove them, {_KEEP_TLS}."
        )


def _port_of_cluster(node: Node) -> Iterator[str]:
    """Keep an inventory that does not know the node's cluster from closing the TLS port."""
    has_port = any("docker.socket.d" in path for path in node.files)
    if has_port and node_files.read("/var/lib/provision/owner.json"):
        yield (
            "It belongs to a cluster whose certificates this inventory lacks, and would lose its "
            "TLS port. Run `provision play --cluster NAME` without -i, or give ansible-playbook "
            "the cluster's inventory as a second -i."
        )


def _addresses(node: Node, merged: Settings, port: int) -> Iterator[str]:
    """Check that Docker serves the socket unit's port, and that no other port gets TLS."""
    if engine_unit.is_installed():
        service = engine_unit.unit_files("docker.service")
        sockets = engine_unit.unit_files("docker.socket")
        hosts = [(value, path) for key, value, path in node.flags or () if key == "hosts"]
        hosts += [(value, DAEMON_JSON) for value in merged.get("hosts") or ()]
        ports = [pair for pair in hosts if not str(pair[0]).startswith(("fd:", "unix:"))]
        ports += [
            (value, path)
            for value, path in engine_unit.directive(sockets, "ListenStream")
            if not value.startswith(("/", "%t")) and node.is_foreign(path)
        ]
        for address, path in ports:
            yield (
                f"{path} has {address} in Docker's hosts, whose clients would need provision's "
                f"certificates from now on. Remove it, {_KEEP_TLS}."
            )
        is_served = node.flags is None or any(str(value).startswith("fd:") for value, _ in hosts)
        if not sockets:
            yield f"Docker has no unit docker.socket to open port {port}. Add it, {_KEEP_TLS}."
        elif not is_served:
            path = (hosts or engine_unit.directive(service, "ExecStart"))[-1][1]
            yield (
                f"{path} leaves fd:// out of Docker's hosts, so Docker would not serve port "
                f"{port}. Add it, {_KEEP_TLS}."
            )
    # While Docker is stopped, only systemd holds the port of the socket unit.
    has_socket = any("docker.socket.d" in path for path in node.files)
    if _listeners(port) - _sockets(engine_unit.pid()) - _sockets(1 if has_socket else None):
        yield f"Port {port} is in use. Stop the program that listens there, or set docker_tls_port."


def _metrics(node: Node, merged: Settings, request: Json) -> Iterator[str]:
    old, new = node.settings.get("metrics-addr"), merged.get("metrics-addr")
    if not new or new == old:
        return
    port = new.rpartition(":")[2]
    if node.own.get("metrics-addr") and "metrics-addr" not in request["options"]:
        yield (
            f"metrics-addr in {DAEMON_JSON} is {old}, but provision reads Docker's metrics at "
            f"{new}. Change or remove it."
        )
    elif port.isdigit() and _listeners(int(port)) - _sockets(engine_unit.pid()):
        yield f"Port {port} for Docker's metrics is in use. Stop the program that listens there."


def _listeners(port: int) -> set[str]:
    """Return the sockets that listen on a TCP port."""
    tables = "".join(node_files.read("/proc/net/" + name) or "" for name in ("tcp", "tcp6"))
    rows = [line.split() for line in tables.splitlines()]
    return {f"socket:[{r[9]}]" for r in rows if r[1].endswith(f":{port:04X}") and r[3] == "0A"}


def _sockets(pid: str | int | None) -> set[str]:
    """Return what a process has open."""
    targets = set()
    for name in node_files.names(f"/proc/{pid}/fd"):
        with contextlib.suppress(OSError):  # It has been closed since.
            targets.add(os.readlink(f"{ROOT}/proc/{pid}/fd/{name}"))
    return targets


def _data_root(node: Node, settings: Settings) -> str:
    flags = {key: value for key, value, _ in node.flags or ()}
    root = settings.get("data-root") or settings.get("graph") or flags.get("data-root")
    return str(root or "/var/lib/docker")


def storage(node: Node, merged: Settings) -> Iterator[str]:
    """Check that Docker still sees its data after the restart."""
    old, new = daemon_json.leaves(node.settings), daemon_json.leaves(merged)
    if old == new and not node.is_edited_since_start:
        return
    # The file may have been edited since Docker started.
    info = engine_unit.ask("/info") or {}
    old_root = info.get("DockerRootDir") or _data_root(node, node.settings)
    new_root = _data_root(node, merged)
    if not _has_data(old_root):
        return
    # With userns-remap, Docker uses a folder inside of data-root.
    old_root = re.sub(r"/\d+\.\d+$", "", old_root)
    is_same = os.path.realpath(ROOT + new_root) == os.path.realpath(ROOT + old_root)
    is_copied = new_root != _data_root(node, node.settings) and _has_data(new_root)
    if not is_same and not is_copied and node.flags is not None:
        yield (
            f"Docker has its data in {old_root}, and would restart with the data-root {new_root}. "
            f"Set data-root to {old_root}, or move the data and restart Docker yourself."
        )
    for path in daemon_json.STORAGE[1:]:
        is_in_use = path == ("storage-driver",) and new.get(path) in (None, info.get("Driver"))
        if (old.get(path) or None) != (new.get(path) or None) and not is_in_use:
            yield (
                f"A change of {'.'.join(path)} would hide Docker's containers and images. If you "
                f"want that, make the change in {DAEMON_JSON} yourself."
            )


def _has_data(root: str) -> bool:
    patterns = ("containers/*", "volumes/*/_data", "swarm/*", "image/*/imagedb/content/*/*")
    return any(glob.glob(f"{glob.escape(ROOT + root)}/{pattern}") for pattern in patterns)


def _validation(merged: Settings, request: Json) -> Iterator[str]:
    if request["tls_port"]:  # Newer Engines load the certificates, which may not be written yet.
        merged = {key: value for key, value in merged.items() if key not in daemon_json.TLS}
    if engine_unit.is_installed():
        command = ("dockerd", "--validate", "--config-file", "/dev/stdin")
        is_valid, output = engine_unit.run(*command, text=json.dumps(merged))
        if not is_valid and "--validate" not in output:  # Docker 20.10 cannot validate.
            reason = daemon_json.without_passwords(output.replace("/dev/stdin", DAEMON_JSON))
            yield f"Docker rejects the merged settings: {reason[-400:]}"
