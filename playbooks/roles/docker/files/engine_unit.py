"""Read Docker's systemd units, and restart Docker with a rollback."""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import socket
import subprocess
import time

import daemon_json
import node_files
from node_files import Failure

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

START_TIMEOUT = 600

_UNIT_FOLDERS = ("/etc", "/run", "/usr/local/lib", "/usr/lib", "/lib")
_UNITS = ("docker.socket", "docker.service")

# Flags of dockerd that have another name in daemon.json.
# https://docs.docker.com/reference/cli/dockerd/#daemon-configuration-file
_KEYS = {
    "H": "hosts",
    "host": "hosts",
    "g": "data-root",
    "graph": "data-root",
    "s": "storage-driver",
    "b": "bridge",
    "D": "debug",
    "l": "log-level",
    "add-runtime": "runtimes",
    "insecure-registry": "insecure-registries",
    "default-address-pool": "default-address-pools",
    "default-ulimit": "default-ulimits",
    "registry-mirror": "registry-mirrors",
    **{name: name + "s" for name in ("label", "log-opt", "exec-opt", "storage-opt", "dns-opt")},
}


def unit_files(unit: str) -> list[str]:
    """Return the paths of a unit and its drop-in files, in the order in which systemd reads them.

    systemctl would not know the files that were added since the last reload.
    """
    folders = [folder + "/systemd/system/" + unit for folder in _UNIT_FOLDERS]
    main = [path for path in folders if node_files.read(path) is not None][:1]
    drop_ins = {
        name: f"{folder}.d/{name}"
        for folder in reversed(folders)
        for name in node_files.names(folder + ".d")
        if name.endswith(".conf")
    }
    return main and main + [drop_ins[name] for name in sorted(drop_ins)]


def directive(paths: list[str], name: str) -> list[tuple[str, str]]:
    """Return the values of a directive, each with its file. An empty one resets the list."""
    values: list[tuple[str, str]] = []
    for path in paths:
        text = re.sub(r"(?m)^\s*[#;].*\n?", "", node_files.read(path) or "").replace("\\\n", " ")
        for value in re.findall(rf"(?m)^[ \t]*{name}[ \t]*=(.*)$", text):
            values = [*values, (value.strip(), path)] if value.strip() else []
    return values


def flags() -> list[tuple[str, str, str]] | None:
    """Return the flags of dockerd as (key in daemon.json, value, file that sets it).

    The result is None if the unit does not start dockerd itself.
    """
    paths = unit_files("docker.service")
    variables = {}
    for line, path in directive(paths, "Environment"):
        for name, _, value in (word.partition("=") for word in _words(line)):
            variables[name] = (value, path)
    for line, _ in directive(paths, "EnvironmentFile"):
        path = line.lstrip("-")
        text = (node_files.read(path) or "").replace("\\\n", "")
        for name, value in re.findall(r"""(?m)^[ \t]*(\w+)=("[^"]*"|'[^']*'|.*)""", text):
            variables[name] = (value.strip("\"'"), path)
    words = []
    for line, path in directive(paths, "ExecStart")[-1:]:
        for word in _words(line):
            variable = re.fullmatch(r"\$\{?(\w+)\}?", word)
            value, source = variables.get(variable[1], ("", "")) if variable else (word, path)
            words += [(part, source) for part in (_words(value) if variable else [value])]
    if not words or not words[0][0].endswith("dockerd"):
        return None
    result = []
    for (word, path), (following, _) in zip(words, [*words[1:], ("-", "")]):
        match = re.fullmatch(r"--([\w-]+)(?:=(.*))?|-(\w)=?(.+)?", word)
        if match:
            name, value = match.group(1) or match.group(3), match.group(2) or match.group(4)
            value = value or ("true" if following.startswith("-") else following)
            result.append((_KEYS.get(name, name), value, path))
    return result


def _words(line: str) -> list[str]:
    try:
        return shlex.split(line)
    except ValueError:  # A quotation mark is missing.
        return line.split()


def is_installed() -> bool:
    return shutil.which("dockerd") is not None


def pid() -> str | None:
    """Return the process ID of the running Engine, or None."""
    text = (node_files.read("/var/run/docker.pid") or "").strip()
    return text if text.isdigit() and node_files.read(f"/proc/{text}/comm") else None


def ask(path: str) -> Any:
    """Return the Engine's answer, or None. A stopped Engine is not asked, since that starts it."""
    if not pid():
        return None
    try:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(5)
            connection.connect(node_files.ROOT + "/var/run/docker.sock")
            connection.sendall(f"GET {path} HTTP/1.0\r\n\r\n".encode())
            head, _, body = connection.makefile("rb").read().partition(b"\r\n\r\n")
        return json.loads(body) if b" 200 " in head else None
    except (OSError, ValueError):
        return None


def run(*command: str, text: str | None = None, timeout: float = START_TIMEOUT) -> tuple[bool, str]:
    """Run a program, and return whether it succeeded and its output."""
    try:
        process = subprocess.run(
            command,
            input=text or "",
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            encoding="utf-8",
            errors="replace",
            timeout=timeout,
            check=False,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        return False, str(error)
    return process.returncode == 0, process.stdout.strip()


def reload_units() -> None:
    """Let the next start of Docker use the new units, whoever causes it."""
    # systemd also keeps the old files of a unit that is stopped.
    if unit_files("docker.service"):
        run("systemctl", "daemon-reload")
        if not pid():
            run("systemctl", "stop", "docker.socket")


def restart() -> None:
    """Restart Docker. If it does not start, put the previous files back and raise Failure."""
    log = _restart()
    if log is None:
        node_files.write(node_files.PREVIOUS, None)
        return
    if not node_files.put_back():
        outcome = "Docker does not start, and there is no earlier configuration to go back to"
    elif _restart() is None:
        outcome = "Docker does not start with the new configuration, so it runs with the old one"
    else:
        outcome = "Docker starts neither with the new configuration nor with the restored old one"
    raise Failure(f"{outcome}. `journalctl -u docker` says:\n{log}")


def _restart() -> str | None:
    """Return None if Docker has started, or else the reason from the journal."""
    units = _UNITS if unit_files("docker.socket") else _UNITS[1:]
    since = int(time.time())
    run("systemctl", "daemon-reload")
    # The socket unit holds the TLS port, and opens new ports only when it starts.
    run("systemctl", "stop", *units)
    run("systemctl", "reset-failed", *units, "containerd.service")
    has_started, output = run("systemctl", "start", *units)
    if has_started:
        return None
    run("systemctl", "stop", *units)  # Otherwise, systemd keeps trying.
    run("journalctl", "--sync", timeout=30)
    selection = [f"--unit={unit}" for unit in units]
    lines = run("journalctl", *selection, f"--since=@{since}", "--output=cat", "--quiet")[1]
    noise = r"level=(info|warn|debug)|^(Start|Stop|Clos|Listen)|^docker\.\w+: (?!Failed (at|to))"
    reasons = [line[:400] for line in lines.splitlines() if not re.search(noise, line)]
    shown = list(dict.fromkeys(reasons))[-6:] or output.splitlines()
    return daemon_json.without_passwords("\n".join("  " + line for line in shown))


def detached(function: Callable[[], object]) -> object:
    """Call a function in a process that survives the end of this one and of its SSH session."""
    reader, writer = os.pipe()
    child = os.fork()
    if child == 0:
        try:
            os.close(reader)
            os.setsid()
            if os.fork() == 0:
                for descriptor in range(3):
                    os.dup2(os.open(os.devnull, os.O_RDWR), descriptor)
                try:
                    answer = {"result": function()}
                except (Failure, OSError, ValueError) as error:
                    answer = {"error": str(error)}
                os.write(writer, json.dumps(answer).encode())
        finally:
            os._exit(0)
    os.close(writer)
    os.waitpid(child, 0)
    with os.fdopen(reader) as pipe:
        answer = json.loads(pipe.read() or '{"error": "The change of Docker was interrupted."}')
    if "error" in answer:
        raise Failure(answer["error"])
    return answer["result"]
