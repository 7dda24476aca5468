"""Check a new configuration, tell whether it needs a restart, and put the old one back."""

from __future__ import annotations

import json
import os
import re
import tempfile
from contextlib import closing, suppress
from pathlib import Path

import agent
import hcl
from agent import CONFIG, CONFIG_DIRECTORY, JOIN, STARTED, UNIT

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence
    from typing import Any, Optional

    Captured = dict[str, Optional[dict[str, Any]]]

RECORDS = Path("/var/lib/provision/consul")
ORIGINALS = RECORDS / "original"

_PREVIOUS = Path("/run/provision-consul/previous.json")
"""The files as they were before the role changed them, and the start of the agent that read them.
After a reboot, the agent has read the current files, so the copy does not need to survive one."""

_OWN_FILES = (
    CONFIG,
    JOIN,
    UNIT,
    *(CONFIG_DIRECTORY / "tls" / name for name in ("ca.pem", "cert.pem", "key.pem")),
)
_TOKEN_FILE = CONFIG_DIRECTORY / "00-provision-token.hcl"
"""The role reloads the agent when this file changes."""

_PROGRAMS = (Path("/usr/local/bin/consul"), Path("/usr/bin/consul"))

# These settings matter only while an agent joins, or until the first election.
_START_KEYS = ("bootstrap_expect", "retry_join")
_START_BLOCK = ["gossip_wan", "{", "gossip_interval", "=", '"100ms"', "}"]


def prepare(files: dict[str, str], data_dir: str, check: bool) -> dict[str, str | bool]:
    """Check the files that the role is about to write, and keep a copy of the current ones.

    Parameters:
        files: the new text of each file, by path.
        data_dir: the directory in which the agent has its data, or "".
        check: change nothing.

    Returns:
        ``started``: whether the role's service runs.
        ``outdated``: whether the agent needs a restart once it has these files.
    """
    new_files = {Path(path): text for path, text in files.items()}
    is_changed = any(agent.read(path) != text for path, text in new_files.items())
    is_outdated = _is_outdated(new_files)
    if is_changed or is_outdated:
        problem = validate(new_files, data_dir)
        if problem:
            return {"problem": problem}
    if not check:
        _remember()
        agent.run("systemctl", "reset-failed", UNIT.name)  # It may have hit its start limit.
    return {"started": bool(_start_time()), "outdated": is_outdated}


def validate(new_files: dict[Path, str], data_dir: str) -> str:
    """Return why the agent must not start with these files and all others of its folder, or ""."""
    texts = {path: agent.read(path) for path in agent.config_files(CONFIG_DIRECTORY)}
    texts.update(new_files)
    texts.pop(_TOKEN_FILE, None)  # If it is damaged, the role is about to replace it.
    with tempfile.TemporaryDirectory(dir="/run") as folder:
        for path, text in texts.items():
            if text and path.parent == CONFIG_DIRECTORY:
                Path(folder, path.name).write_text(text, "utf-8", "surrogateescape")
        result = agent.run("consul", "validate", folder)
        new_data_dir = agent.Agent(["consul", "agent", "-config-dir", folder]).data_dir
    if result.returncode:
        reason = _printable(result.stdout.replace(folder, str(CONFIG_DIRECTORY)))
        return (
            f"Consul rejects its new configuration, which was not installed: {reason}\n"
            f"Correct consul_extra_config, or your own files in {CONFIG_DIRECTORY}."
        )
    if new_data_dir and agent.has_data(data_dir) and not agent.has_data(new_data_dir):
        return (
            f"Consul has its data in {data_dir}, and would start empty in {new_data_dir}. Its "
            f"configuration was not changed. Set consul_data_dir to {data_dir}. Or move the data, "
            f"on one node at a time: systemctl stop consul && cp -a {data_dir}/. {new_data_dir}"
        )
    return ""


def roll_back(has_failed: bool) -> dict[str, str | bool]:
    """Put back the files that the role has changed since ``prepare``.

    Parameters:
        has_failed: whether this node's agent did not start. It is then started with the old files.
            On other nodes, only an agent that has not read the new files gets the old ones.
    """
    lines = journal() if has_failed else ""
    previous = _previous()
    files = previous.get("files", {})
    is_affected = has_failed or (_start_time() and previous.get("running") == _start_time())
    is_restored = bool(is_affected and files.get(str(CONFIG)) and restore(files))
    outcome = ""
    if has_failed and is_restored:
        outcome = (
            "The previous configuration is back, and Consul runs with it."
            if restart(UNIT.name)
            else "The previous configuration is back, but Consul does not start with it either."
        )
    return {"changed": is_restored, "report": f"{outcome} The journal says:\n{lines}".lstrip()}


def renew_registrations(data_dir: str, token: str) -> dict[str, bool]:
    """Replace earlier registration tokens in the files that the agent reads when it starts."""
    paths = [*Path(data_dir).glob("services/*"), *Path(data_dir).glob("checks/*")]
    is_outdated = {token: False}
    is_changed = False
    for name, file in capture(filter(Path.is_file, paths)).items():
        stored = re.search(r'"Token":"([0-9a-f-]{36})"', (file or {}).get("text", ""))
        if not file or not stored:
            continue
        old_token = stored.group(1)
        if old_token not in is_outdated:
            is_outdated[old_token] = describe(old_token).startswith("provision: registration ")
        if is_outdated[old_token]:
            write(Path(name), file["text"].replace(old_token, token), file["owner"], file["mode"])
            is_changed = True
    return {"changed": is_changed}


def describe(token: str) -> str:
    """Return a token's description, or "" if the agent does not tell it."""
    from http.client import HTTPConnection, HTTPException  # Few calls need this slow import.

    try:
        with closing(HTTPConnection("127.0.0.1", 8500, timeout=30)) as connection:
            connection.request("GET", "/v1/acl/token/self", headers={"X-Consul-Token": token})
            description: str = json.load(connection.getresponse()).get("Description", "")
            return description
    except (OSError, HTTPException, ValueError):
        return ""


def keep_originals(paths: list[str]) -> dict[str, bool]:
    """Copy files that the role did not write, before it replaces them."""
    is_changed = False
    for path in map(Path, paths):
        text, copy = agent.read(path), ORIGINALS / path.relative_to("/")
        number = 0
        while copy.exists() and agent.read(copy) != text:
            number += 1
            copy = copy.with_name(f"{path.name}.{number}")
        if not copy.exists():
            make_records_folder()
            write(copy, text)
            is_changed = True
    return {"changed": is_changed}


def make_records_folder() -> None:
    RECORDS.parent.mkdir(mode=0o755, exist_ok=True)
    RECORDS.mkdir(mode=0o700, exist_ok=True)


def capture(paths: Iterable[Path]) -> Captured:
    """Return what ``restore`` needs to put files back. A missing file is None."""
    files: Captured = {}
    for path in paths:
        files[str(path)] = None
        if path.is_symlink():
            files[str(path)] = {"link": os.readlink(str(path))}
        elif path.exists():
            status = path.stat()
            owner, mode = [status.st_uid, status.st_gid], status.st_mode & 0o777
            files[str(path)] = {"text": agent.read(path), "owner": owner, "mode": mode}
    return files


def restore(files: Captured) -> bool:
    """Put files back, and return whether any of them had changed."""
    current = capture(map(Path, files))
    changed = {Path(name): file for name, file in files.items() if file != current[name]}
    for path, file in changed.items():
        if file and "text" in file:
            write(path, **file)
            continue
        with suppress(FileNotFoundError):
            path.unlink()
        if file:
            path.symlink_to(file["link"])
    if changed:
        agent.run("systemctl", "daemon-reload")
    return bool(changed)


def write(path: Path, text: str, owner: Sequence[int] = (-1, -1), mode: int = 384) -> None:
    """Replace a file atomically."""
    path.parent.mkdir(parents=True, exist_ok=True)
    descriptor, temporary = tempfile.mkstemp(dir=str(path.parent), prefix=".")
    try:
        with open(descriptor, "w", encoding="utf-8", errors="surrogateescape") as file:
            file.write(text)
            file.flush()
            os.fchown(descriptor, *owner)
            os.fchmod(descriptor, mode)
            os.fsync(descriptor)
        Path(temporary).replace(path)
    except OSError:
        Path(temporary).unlink()
        raise


def restart(unit: str) -> bool:
    """Restart a service despite its start limit, and return whether it has started."""
    agent.run("systemctl", "stop", "--", unit)
    agent.run("systemctl", "reset-failed", "--", unit)
    return agent.run("systemctl", "start", "--", unit).returncode == 0


def journal() -> str:
    """Return the agent's last lines. An agent that is started again and again repeats them."""
    agent.run("journalctl", "--sync")
    output = agent.run("journalctl", "--unit", UNIT.name, "--lines", "40", "--output", "cat").stdout
    lines = list(dict.fromkeys(reversed(_printable(output).splitlines())))[:15]
    return "\n".join(f"  {line[:300]}" for line in reversed(lines))


def _printable(text: str) -> str:
    return "".join(c if c.isprintable() or c == "\n" else " " for c in text).strip()


def _is_outdated(new_files: dict[Path, str]) -> bool:
    """Compare with what the agent has read. Unlike a handler, this survives an interrupted run."""
    started = _start_time()
    if not started:
        return False
    if _is_newer(_PROGRAMS, started):
        return True
    previous = _previous()
    if previous.get("running") == started and previous["settings"]:
        return bool(previous["settings"] != _settings(new_files))
    return _is_newer(_loaded_files(), started) or _settings({}) != _settings(new_files)


def _remember() -> None:
    """Copy the role's files, unless there is a copy from the time of the running agent."""
    started = _start_time()
    if started and _previous().get("running") == started:
        return
    is_loaded = started and not _is_newer(_loaded_files(), started)
    settings = _settings({}) if is_loaded else None
    _PREVIOUS.parent.mkdir(mode=0o700, exist_ok=True)
    previous = {"running": started, "settings": settings, "files": capture(_OWN_FILES)}
    write(_PREVIOUS, json.dumps(previous))


def _previous() -> dict[str, Any]:
    previous: dict[str, Any] = json.loads(agent.read(_PREVIOUS) or "{}")
    return previous


def _start_time() -> int:
    return STARTED.stat().st_mtime_ns if STARTED.exists() else 0


def _is_newer(paths: Iterable[Path], time: int) -> bool:
    return any(path.exists() and path.lstat().st_ctime_ns > time for path in paths)


def _loaded_files() -> list[Path]:
    files = (path for path in CONFIG_DIRECTORY.rglob("*") if path.is_file())
    return [UNIT, *(path for path in files if path not in (JOIN, _TOKEN_FILE))]


def _settings(new_files: dict[Path, str]) -> dict[str, str]:
    """Return a checksum of each file, without the parts that do not affect a running agent."""
    texts = {path: agent.read(path) for path in _loaded_files()}
    texts.update(new_files)
    texts.pop(JOIN, None)
    texts[UNIT] = re.sub(r"(?m)^\s*[#;].*\n", "", texts[UNIT])
    with suppress(KeyError, ValueError):
        settings = [s.tokens for s in hcl.parse(texts[CONFIG]) if s.key not in _START_KEYS]
        texts[CONFIG] = json.dumps([tokens for tokens in settings if tokens != _START_BLOCK])
    return {str(path): agent.digest(text) for path, text in texts.items()}
