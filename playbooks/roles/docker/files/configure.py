"""Check, write and remove the role's part of Docker's configuration.

The tasks of the role and `provision plan` run this program on the node; start.py loads it. It needs
Python 3.7 and only the standard library. A request has these keys:

    wanted       the role's settings for daemon.json, including ``options``
    options      docker_daemon_options
    files        the text of each other file by path; null if the text is not known yet
    tls_port     0 without TLS
    swarm        whether the node is meant for a swarm
    has_cluster  whether the inventory has the variables of a cluster of provision
    follows_bridge  whether the name server 172.17.0.1 stands for the address of Docker's bridge
"""

from __future__ import annotations

import base64
import fcntl
import json
import os
import re
import sys

import bridge
import conflicts
import daemon_json
import engine_unit
import node_files
from node_files import DAEMON_JSON, ORIGINAL, RECORD, ROOT, Failure, digest, read

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    from daemon_json import Edit, Settings
    from node_files import Texts

    Json = dict[str, Any]

CERTIFICATES = [daemon_json.TLS[key] for key in ("tlscacert", "tlscert", "tlskey")]
ENVIRONMENT = "/etc/docker/environment"
PORT_DROP_IN = "/etc/systemd/system/docker.socket.d/tls.conf"
ENVIRONMENT_DROP_IN = "/etc/systemd/system/docker.service.d/environment.conf"

_PRIVATE = (ENVIRONMENT, daemon_json.TLS["tlskey"])
_EARLIER_PORT = r"\[Socket\]\nListenStream=\d+\n"
_EARLIER_ENVIRONMENT = (
    r"# (In a file of its own|Proxy passwords belong in this file).*\n"
    r"\[Service\]\nEnvironmentFile=/etc/docker/environment\n"
)


class Node:
    """The present configuration, divided into the role's part and the user's.

    Attributes:
        text, settings: the content of daemon.json.
        edits: the role's settings in it.
        own: the user's settings.
        files: the paths of the role's other files.
    """

    def __init__(self, wanted: Settings) -> None:
        self.text = read(DAEMON_JSON)
        self.settings = _parse(self.text)
        self.flags = engine_unit.flags()
        self.record = json.loads(read(RECORD) or "{}")
        has_tls = all(self.settings.get(key) == value for key, value in daemon_json.TLS.items())
        has_port = bool(re.fullmatch(_EARLIER_PORT, read(PORT_DROP_IN) or ""))
        has_rotation = ("log-opts", "max-file") in daemon_json.leaves(self.settings)
        has_authority = _is_authority_of_provision(read(CERTIFICATES[0]) or "")
        is_earlier = not self.record and has_port and (has_authority or (has_tls and has_rotation))
        self.files = self._own_files(is_earlier, has_authority)
        if is_earlier and has_tls:
            self.edits = daemon_json.earlier_edits(self.text or "", self.settings, wanted)
        else:
            self.edits = self._recorded_edits()
        if has_tls and CERTIFICATES[0] in self.files:
            paths = [list(edit["path"]) for edit in self.edits]
            tls: list[Edit] = [
                {"path": [key], "new": value} for key, value in daemon_json.TLS.items()
            ]
            self.edits += [edit for edit in tls if edit["path"] not in paths]
        self.edits = daemon_json.reversible(self.edits)
        self.own = daemon_json.undo(self.settings, self.edits)

    def _own_files(self, is_earlier: bool, has_authority: bool) -> set[str]:
        recorded = self.record.get("files", {})
        paths = {path for path, digests in recorded.items() if digest(read(path)) in digests}
        paths.update(path for path in recorded if _is_cut_short(path))
        if is_earlier or has_authority or paths.intersection(CERTIFICATES):
            paths.update(CERTIFICATES)
        if is_earlier:
            paths.add(PORT_DROP_IN)
        if re.fullmatch(_EARLIER_ENVIRONMENT, read(ENVIRONMENT_DROP_IN) or ""):
            paths.update([ENVIRONMENT_DROP_IN, ENVIRONMENT])
        return {path for path in paths if read(path) is not None}

    def _recorded_edits(self) -> list[Edit]:
        # The record is written first, so it also describes the file that was about to be replaced.
        replaced = self.record.get("replaced", {})
        is_interrupted = replaced.get("digest") == digest(self.text)
        edits = list((replaced if is_interrupted else self.record).get("edits", []))
        if any(edit["path"] == ["tlskey"] for edit in edits) and "tlskey" not in self.settings:
            return []  # Someone has replaced the whole file.
        return edits

    def is_foreign(self, path: str) -> bool:
        return path not in self.files and read(path) is not None

    @property
    def is_edited_since_start(self) -> bool:
        """Return whether Docker runs, and may have read another daemon.json."""
        if not engine_unit.pid():
            return False
        started = os.stat(ROOT + "/var/run/docker.pid").st_mtime
        return self.text is None or os.stat(ROOT + DAEMON_JSON).st_ctime > started


class Update:
    """The changes that bring a node to the state of a request.

    Attributes:
        texts: the new text of each file that changes, in a safe order; None removes it.
        name_server: the address of the bridge, if containers ask dnsmasq there.
    """

    def __init__(self, request: Json) -> None:
        wanted = request["wanted"]
        wanted = json.loads(wanted) if isinstance(wanted, str) else wanted
        self.node = node = Node(wanted)
        files = {_free_name(node, path): text for path, text in request["files"].items()}
        port = int(request["tls_port"])
        flags = {key: value for key, value, _ in node.flags or ()}
        self.name_server = ""
        if request.get("follows_bridge") and bridge.DEFAULT_ADDRESS in wanted.get("dns", ()):
            self.name_server = bridge.address({**node.own, **flags, **request["options"]})
            wanted = bridge.with_name_server(wanted, self.name_server)
        self.request = {**request, "wanted": wanted, "files": files, "tls_port": port}
        self.merged, self.edits = daemon_json.merge(node.own, wanted, request["options"], flags)
        self.settings = daemon_json.differences(node.settings, self.merged)
        # Certificates stay if none are requested: another machine may have installed them.
        texts = dict.fromkeys(node.files.difference(files, CERTIFICATES))
        for path, text in files.items():
            is_exposed = path in _PRIVATE and node_files.mode_of(path) != 0o600
            if read(path) is None or (text and (is_exposed or not _is_same(path, text))):
                texts[path] = text or ""
        if self.settings:
            texts[DAEMON_JSON] = _dump(self.merged)
        self.texts = _in_safe_order(texts)

    def record(self) -> Json:
        paths = self.node.files.union(self.request["files"])
        texts = {path: self.texts.get(path, read(path)) for path in sorted(paths)}
        files = {path: [digest(text)] for path, text in texts.items() if text is not None}
        edits = daemon_json.reversible(self.edits)
        record: Json = json.loads(json.dumps({"edits": edits, "files": files}))
        return record


def check(request: Json) -> Json:
    """Return the conflicts and the changes. This changes nothing."""
    try:
        update = Update(request)
    except Failure as error:
        return {"conflicts": [str(error)], "settings": [], "files": [], "is_recorded": True}
    node = update.node
    opens_port = any("socket.d" in path and text for path, text in update.texts.items())
    return {
        "conflicts": conflicts.find(node, update.merged, update.request),
        "settings": update.settings,
        "files": list(update.texts),
        "is_recorded": node.record == update.record(),
        "is_original": _is_original(node),
        "is_running": bool(engine_unit.pid()),
        "name_server": update.name_server,
        "new_port": update.request["tls_port"] if opens_port else 0,
    }


def write(request: Json) -> Json:
    """Write the configuration. Docker uses it after the next restart."""
    update = Update(request)
    node, record = update.node, update.record()
    if update.texts:
        if engine_unit.is_installed():
            node_files.remember({RECORD: None, DAEMON_JSON: node.text, **update.texts})
        if DAEMON_JSON in update.texts and _is_original(node) and read(ORIGINAL) is None:
            node_files.write(ORIGINAL, node.text, node_files.mode_of(DAEMON_JSON))
        files = {
            path: [digest(read(path))] * (path in node.files) + record["files"].get(path, [])
            for path in node.files.union(record["files"])
        }
        replaced = {"digest": digest(node.text), "edits": node.edits}
        node_files.write(RECORD, json.dumps({**record, "files": files, "replaced": replaced}))
        _replace(update.texts)
    node_files.write(RECORD, json.dumps(record, indent=2))
    return {"files": list(update.texts)}


def release(request: Json) -> Json:
    """Remove the role's settings and files, and restart Docker if the request says so."""
    node = Node({})
    own = node.own
    texts, original = dict.fromkeys(node.files), read(ORIGINAL)
    if daemon_json.differences(node.settings, own):
        texts[DAEMON_JSON] = _dump(own) if own else None
        if original is not None and not daemon_json.differences(_parse(original), own):
            texts[DAEMON_JSON] = original
    if texts:
        problems = list(conflicts.storage(node, own))
        if problems and request["restart"]:
            raise Failure(" ".join(problems))
        node_files.remember({RECORD: None, DAEMON_JSON: node.text, **texts})
        _replace(_in_safe_order(texts))
    is_pending = read(node_files.PREVIOUS) is not None
    if is_pending and request["restart"] and engine_unit.pid():
        engine_unit.restart()
    if original is not None and original == read(DAEMON_JSON):
        node_files.write(ORIGINAL, None)
    for path in (RECORD, node_files.PREVIOUS):
        node_files.write(path, None)
    return {"files": list(texts)}


def _replace(texts: Texts) -> None:
    for path, text in texts.items():
        mode = node_files.mode_of(path) if path == DAEMON_JSON else 0o644
        node_files.write(path, text, 0o600 if path in _PRIVATE else mode)
    if any(path.startswith("/etc/systemd/") for path in texts):
        engine_unit.reload_units()


def _in_safe_order(texts: Texts) -> Texts:
    """Sort files so that Docker can start at any moment, and never has its port without TLS."""

    def stage(path: str) -> tuple[int, str]:
        order = 1 if path == DAEMON_JSON else 2 if path.startswith("/etc/systemd/") else 0
        return (order if texts[path] is not None or order == 1 else 2 - order), path

    return {path: texts[path] for path in sorted(texts, key=stage)}


def _free_name(node: Node, path: str) -> str:
    """Return another name for a drop-in file if the user has one with that name."""
    other = os.path.dirname(path) + "/provision-" + os.path.basename(path)
    is_taken = path.startswith("/etc/systemd/") and node.is_foreign(path)
    return other if is_taken or other in node.files else path


def _is_same(path: str, text: str) -> bool:
    """Return whether a file has this text. A comment is no reason to restart Docker."""
    return re.sub(r"(?m)^#.*\n", "", read(path) or "") == re.sub(r"(?m)^#.*\n", "", text)


def _is_cut_short(path: str) -> bool:
    """Return whether a power cut has left too little of a file for it to be anybody's setting."""
    text = read(path)
    return text is not None and ("-----END" if path in CERTIFICATES else "=") not in text


def _is_original(node: Node) -> bool:
    return node.text is not None and node.own == node.settings


def _is_authority_of_provision(text: str) -> bool:
    match = re.search(r"-----\n([\w+/=\n]+)-----", text, re.ASCII)
    try:
        return match is not None and b"provision " in base64.b64decode(match.group(1))
    except ValueError:
        return False


def _parse(text: str | None) -> Settings:
    try:
        settings = json.loads((text or "").lstrip("\ufeff").strip() or "{}")
    except ValueError as error:
        raise Failure(f"{DAEMON_JSON} is not valid JSON: {error}. Correct it.") from None
    if not isinstance(settings, dict):
        raise Failure(f"{DAEMON_JSON} does not contain a JSON object. Correct it.")
    return settings


def _dump(settings: Settings) -> str:
    return json.dumps(settings, indent=2, sort_keys=True) + "\n"


def _lock() -> None:
    """Wait for the change that a killed command has left running."""
    # Only root can open this folder, so no other user can hold the lock.
    if os.path.isdir(ROOT + node_files.STATE):
        fcntl.flock(os.open(ROOT + node_files.STATE, os.O_RDONLY), fcntl.LOCK_EX)


def main(action: str, request: Json) -> None:
    actions: dict[str, Callable[[Json], Json | None]] = {
        "write": write,
        "release": release,
        "restart": lambda _: engine_unit.restart(),
    }
    try:
        if action != "check":
            node_files.make_folder(node_files.STATE)
        _lock()
        if action == "check":
            result: object = check(request)
        else:
            result = engine_unit.detached(lambda: actions[action](request))
    except (Failure, OSError) as error:
        sys.exit(str(error))
    print(json.dumps(result))
