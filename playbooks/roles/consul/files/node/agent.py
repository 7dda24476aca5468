"""Find a node's Consul agent, running or stopped, with its service, settings and data."""

from __future__ import annotations

import hashlib
import json
import re
import shlex
import subprocess
from contextlib import suppress
from pathlib import Path

import hcl

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import Any

CONFIG_DIRECTORY = Path("/etc/consul.d")
CONFIG = CONFIG_DIRECTORY / "consul.hcl"
JOIN = CONFIG_DIRECTORY / "join.hcl"
UNIT = Path("/etc/systemd/system/consul.service")
STARTED = Path("/run/consul/started")
"""The role's service touches this file when it starts."""

_UNIT_DIRECTORIES = ("/etc/systemd/system", "/usr/local/lib/systemd/system", "/lib/systemd/system")
_STARTS_AGENT = re.compile(r"^ExecStart\s*=(?:.*\\\n)*.*consul[\s\\]+agent\b", re.MULTILINE)
_DAMAGED = re.compile(r"\A\Z|[\x00-\x08\x0e-\x1a]")  # as a power cut or a disk leaves a file
_SWITCHES = ("server", "bootstrap", "ui", "rejoin", "dev")
_SETTINGS_OF_FLAGS = {
    "advertise": "advertise_addr",
    "bind": "bind_addr",
    "client": "client_addr",
    "join": "start_join",
    "node": "node_name",
    "rejoin": "rejoin_after_leave",
}


class Agent:
    """An agent as its command line and configuration files describe it.

    Attributes:
        unit: its systemd service, or "".
        pid: 0 if it does not run.
        files: the text of each configuration file, in the order in which Consul reads them.
        flags: the settings on its command line.
        unreadable: the reasons why settings may be missing.
    """

    def __init__(self, argv: list[str], unit: str = "", pid: int = 0, folder: str = "/") -> None:
        self.program, self.unit, self.pid = argv[0], unit, pid
        self.files: dict[Path, str] = {}
        self.flags: dict[str, str | bool] = {}
        self.settings: dict[str, Any] = {}
        self.unreadable: list[str] = []
        for name, value in _flags(argv[argv.index("agent") + 1 :]):
            if name in ("config-dir", "config-file"):
                for path in config_files(Path(folder, str(value))):
                    self._read(path)
            else:
                self.flags[_SETTINGS_OF_FLAGS.get(name, name.replace("-", "_"))] = value
        self.settings.update(self.flags)
        data_dir = _open_data_directory(pid) or self.settings.get("data_dir")
        self.data_dir = str(Path(folder, data_dir)) if data_dir else ""
        configured = Path(folder, str(self.settings.get("data_dir") or ""))
        if self.data_dir and configured.resolve() == Path(self.data_dir).resolve():
            self.data_dir = str(configured)  # as the user spells it, with its links

    def _read(self, path: Path) -> None:
        try:
            self.files[path] = path.read_text("utf-8", "surrogateescape")
            for setting in hcl.parse(self.files[path]):
                hcl.merge(self.settings, setting.key, setting.value)
        except (OSError, ValueError) as error:
            self.unreadable.append(f"{path} cannot be read: {error}")

    def block(self, *keys: str) -> dict[str, Any]:
        """Return a nested block of settings; empty if it does not exist."""
        block = self.settings
        for key in keys:
            value = block.get(key)
            value = value[0] if isinstance(value, list) and value else value
            if not isinstance(value, dict):
                return {}
            block = value
        return block

    @property
    def is_used(self) -> bool:
        return bool(self.pid) or has_data(self.data_dir)

    @property
    def is_own(self) -> bool:
        """Return whether the role configured this agent, even if its files were edited since."""
        if CONFIG in self.files and is_own_config(self.files[CONFIG]):
            return True
        if JOIN in self.files and _DAMAGED.search(self.files.get(CONFIG, "-")):
            return True
        is_described = "data_dir" in self.settings and JOIN not in self.files
        return self.unit == UNIT.name and is_own_unit(read(UNIT)) and not is_described

    @property
    def stage(self) -> int:
        """Return the security stage of the settings, see tasks/choose_stages.yml."""
        acl, authority = self.block("acl"), CONFIG_DIRECTORY / "tls" / "ca.pem"
        # ACLs without the role's certificates come from the user's own settings.
        if not acl.get("enabled") or not (
            authority.exists() or str(authority) in self.files.get(CONFIG, "")
        ):
            return 0
        if acl.get("default_policy") == "deny":
            return 3
        return 2 if self.block("acl", "tokens").get("agent") else 1

    @property
    def gossip_keys(self) -> list[str]:
        """Return the keys in use, the primary one first. The keyring overrides the setting."""
        if self.data_dir:
            with suppress(ValueError):
                return list(json.loads(read(Path(self.data_dir, "serf", "local.keyring"))))
        return [self.settings["encrypt"]] if self.settings.get("encrypt") else []

    @property
    def token_digests(self) -> list[str]:
        return [digest(str(token)) for token in self.block("acl", "tokens").values()]


def find(data_dir: str) -> list[Agent]:
    """Return the agents that run or have data: the running ones, or else the stopped ones.

    Parameters:
        data_dir: the declared data directory.
    """
    agents = _running()
    if not agents:
        agents = [agent for unit in _units() for agent in _of_unit(unit)]
        for folder in (CONFIG_DIRECTORY, "/etc/consul"):  # for an agent that was started by hand
            agents.append(Agent(["consul", "agent", f"-config-dir={folder}"]))
    for agent in agents:
        is_moved = agent.is_own and not agent.is_used  # or its configuration is lost
        if is_moved or not (agent.data_dir or (agent.unit and not agent.is_own)):
            agent.data_dir = data_dir
    by_directory: dict[str, Agent] = {}
    for agent in sorted(agents, key=lambda agent: not agent.is_own):
        if agent.is_used:
            by_directory.setdefault(agent.data_dir, agent)
    return list(by_directory.values())


def has_data(directory: str) -> bool:
    """Return whether an agent has stored its state in a directory."""
    return bool(directory) and any(
        path.is_file() for name in ("raft", "serf") for path in Path(directory, name).rglob("*")
    )


def is_own_config(text: str) -> bool:
    """Recognize the role's consul.hcl by its header, or by settings that every release wrote."""
    with suppress(ValueError):
        settings = {setting.key: setting.value for setting in hcl.parse(text)}
        keys = {"primary_datacenter", "skip_leave_on_interrupt", "disable_update_check"}
        if settings.get("retry_interval") == "3s" and settings.keys() >= keys | {"telemetry"}:
            return True
    return text.startswith("# Written by role consul")


def is_own_unit(text: str) -> bool:
    return str(STARTED) in text


def config_files(path: Path) -> list[Path]:
    """Return the files that Consul reads for the option -config-dir or -config-file."""
    if not path.is_dir():
        return [path] if path.exists() else []
    return sorted(p for p in path.iterdir() if p.suffix in (".hcl", ".json") and not p.is_dir())


def read(path: Path) -> str:
    """Return the text of a file, or "" if it does not exist."""
    try:
        return path.read_text("utf-8", "surrogateescape")
    except (FileNotFoundError, NotADirectoryError):
        return ""


def digest(text: str) -> str:
    return hashlib.sha256(text.encode("utf-8", "surrogateescape")).hexdigest()


def run(*argv: str) -> subprocess.CompletedProcess[str]:
    """Run a program. ``stdout`` also has its errors."""
    return subprocess.run(
        argv,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        encoding="utf-8",
        errors="replace",
        check=False,
    )


def unit_property(unit: str, name: str) -> str:
    return run("systemctl", "show", "--value", "--property", name, "--", unit).stdout.strip()


def _flags(arguments: list[str]) -> Iterator[tuple[str, str | bool]]:
    """Yield the name and value of each option."""
    remaining = list(arguments)
    while remaining:
        name, has_value, value = remaining.pop(0).lstrip("-").partition("=")
        if name in _SWITCHES:
            yield name, value != "false"
        elif has_value or not remaining or remaining[0].startswith("-"):
            yield name, value
        else:
            yield name, remaining.pop(0)


def _running() -> list[Agent]:
    """Return the agents that use the node's network. Those of other containers do not matter."""
    agents = []
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # The process may end at any time.
            argv = read(process / "cmdline").rstrip("\0").split("\0")
            if argv[1:2] != ["agent"] or not Path(argv[0]).name.startswith("consul"):
                continue
            # Unlike the link to a namespace, this file needs no right to trace the process.
            if (process / "net" / "dev").stat().st_ino != Path("/proc/self/net/dev").stat().st_ino:
                continue
            units = re.findall(r"/([^/\n]+\.service)$", read(process / "cgroup"), re.MULTILINE)
            unit = units[0] if units and (units[0] == UNIT.name or units[0] in _units()) else ""
            folder = "/"
            with suppress(OSError):
                folder = str((process / "cwd").resolve())
            agents.append(Agent(argv, unit, int(process.name), folder))
    return agents


def _open_data_directory(pid: int) -> str:
    """Return the data directory that a process has open. Its configuration may have changed."""
    with suppress(OSError):
        for link in Path(f"/proc/{pid}/fd").iterdir() if pid else ():
            with suppress(OSError):
                target = link.resolve()
                if target.parts[-2:] == ("serf", "local.snapshot"):
                    return str(target.parents[1])
    return ""


def _units() -> list[str]:
    """Return the services that start an agent."""
    units = set()
    for directory in map(Path, _UNIT_DIRECTORIES):
        for path in (*directory.glob("*.service"), *directory.glob("*.service.d/*.conf")):
            if path.is_file() and _STARTS_AGENT.search(read(path)):
                units.add(path.name if path.suffix == ".service" else path.parent.stem)
    return sorted(units, key=lambda unit: (unit != UNIT.name, unit))


def _of_unit(unit: str) -> list[Agent]:
    """Return the agent that a service would start, if it starts one."""
    names = ("ExecStart", "Environment", "EnvironmentFiles", "WorkingDirectory")
    output = run("systemctl", "show", "--property", ",".join(names), "--", unit).stdout
    command = re.search(r"argv\[\]=(.*?) ; ignore_errors", output)
    if not command:
        return []
    assignments = shlex.split("".join(re.findall(r"^Environment=(.*)", output, re.MULTILINE)))
    for path in re.findall(r"^EnvironmentFiles=(.*) \(", output, re.MULTILINE):
        assignments += read(Path(path)).replace("\\\n", " ").splitlines()
    variables = dict(line.strip().partition("=")[::2] for line in assignments)
    line = re.sub(r"\$\{?(\w+)\}?", lambda m: variables.get(m[1], "").strip("\"'"), command[1])
    argv = [word.replace('"', "").strip("'") for word in line.split()]
    if "agent" not in argv[1:]:
        return []
    folder = "".join(re.findall(r"^WorkingDirectory=[!-]?(/.*)", output, re.MULTILINE))
    return [Agent(argv[argv.index("agent", 1) - 1 :], unit, folder=folder or "/")]
