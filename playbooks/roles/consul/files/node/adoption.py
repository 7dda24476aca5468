"""Tell whose Consul a node has, and adopt one that the role did not set up."""

from __future__ import annotations

import grp
import json
import os
import pwd
import re
import shutil
import signal
import socket
from contextlib import suppress
from pathlib import Path

import agent
import hcl
import service
from agent import CONFIG, CONFIG_DIRECTORY, JOIN, UNIT, Agent

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import Any

_ADOPTED = service.RECORDS / "adopted"
_PENDING = service.RECORDS / "pending.json"
"""Exists while an adoption is under way, with everything that is needed to undo it."""

_OLDEST_VERSION = (1, 8, 7)
_PORTS = {"dns": 8600, "http": 8500, "serf_lan": 8301, "serf_wan": 8302, "server": 8300}
_DATA = (
    *("raft", "serf", "node-id", "services", "checks", "checkpoint-signature", "acl-tokens.json"),
    *("server_metadata.json", "auto-config.json", "hcp-config"),
)

# The role's files replace these settings. All others are kept.
_REPLACED = frozenset(
    {"datacenter", "primary_datacenter", "node_name", "data_dir", "server", "encrypt"}
    | {"bind_addr", "advertise_addr", "client_addr", "bootstrap", "bootstrap_expect"}
    | {"retry_join", "start_join", "retry_interval", "leave_on_terminate"}
    | {"skip_leave_on_interrupt", "acl", "tls", "auto_encrypt"}
    | {"verify_incoming", "verify_outgoing", "verify_server_hostname"}
)
_HARMLESS_FLAGS = frozenset(["ui", "log_level", "rejoin_after_leave"])

SNAPSHOT_HINT = (
    "To keep this Consul as it is, run `provision up --no-consul`. To move its data to a new one, "
    "run `consul snapshot save FILE` on one of its servers, and copy FILE to your machine. Then "
    "disable its service on each node, rename its data and configuration folders, and run "
    "`provision up`, `provision bootstrap` and `provision consul restore FILE`"
)


def inspect(
    name: str, address: str, is_server: bool, nodes: list[str], data_dir: str
) -> dict[str, Any]:
    """Describe the node's Consul. This changes nothing, and returns no secret.

    Parameters:
        name, address, is_server: the node as it is declared. The address may be "".
        nodes: the names of all declared nodes.
        data_dir: the declared data directory.

    Returns:
        ``origin`` is ``none`` without a running agent or data, else ``own`` or ``foreign``.
        ``obstacles`` has the reasons why a foreign Consul cannot be adopted.
        ``replaceable`` has the files of others at the paths that the role writes.
    """
    if _PENDING.exists():
        before_adoption: dict[str, Any] = json.loads(agent.read(_PENDING))["found"]
        return before_adoption
    found = _describe(agent.find(data_dir))
    if found["origin"] == "foreign":
        found["obstacles"] += _differences(found, name, address, is_server, nodes)
    return found


def gossip_key(data_dir: str) -> dict[str, str]:
    """Return the key with which the agent encrypts gossip, or ""."""
    return {"key": next((key for a in agent.find(data_dir) for key in a.gossip_keys), "")}


def adopt(files: dict[str, str], data_dir: str) -> dict[str, str]:
    """Restart a foreign agent with the role's files, or leave it as it was.

    Parameters:
        files: the text of the role's configuration and service, by path.
    """
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_IGN)  # A lost connection must not leave Consul stopped.
    if _PENDING.exists():
        _undo()
    agents = agent.find(data_dir)
    old = agents[0]
    new_files = {**_other_settings(old), **{Path(path): text for path, text in files.items()}}
    problem = service.validate(new_files, old.data_dir)
    if problem:
        return {"problem": problem}
    for drop_in in Path(f"{UNIT}.d").glob("*.conf"):
        if re.search(r"(?m)^(ExecStart|User|Group|Type)\s*=", agent.read(drop_in)):
            new_files[drop_in] = ""
    unit_file = old.unit and agent.unit_property(old.unit, "FragmentPath")
    originals = {*old.files, *new_files, *([Path(unit_file)] if unit_file else [])}
    service.keep_originals([str(path) for path in sorted(originals) if path.is_file()])
    service.make_records_folder()
    status = Path(old.data_dir).stat()
    pending = {
        "found": _describe(agents),
        "files": service.capture(new_files),
        "owner": [status.st_uid, status.st_gid],
        "enabled": [unit for unit in {old.unit, UNIT.name} if unit and _is_enabled(unit)],
    }
    service.write(_PENDING, json.dumps(pending))
    try:
        problem = "" if _switch(old, new_files) else f"The journal says:\n{service.journal()}"
    except OSError as error:
        problem = str(error)
    if problem:
        outcome = "" if _undo() else ", but Consul does not start with them either"
        return {
            "problem": "Consul does not start with the role's configuration. Its own files are "
            f"back{outcome}. {problem}"
        }
    service.write(_ADOPTED, f"{old.data_dir}\n")
    _PENDING.unlink()
    return {}


def _describe(agents: list[Agent]) -> dict[str, Any]:
    recognizers = {CONFIG: agent.is_own_config, UNIT: agent.is_own_unit}
    replaceable = [
        p for p, is_own in recognizers.items() if p.is_file() and not is_own(agent.read(p))
    ]
    if JOIN.is_file() and "role consul" not in agent.read(JOIN):
        replaceable.append(JOIN)
    found = {
        "origin": "none",
        "adopted": False,
        "running": False,
        "data_dir": "",
        "stage": 0,
        "key_digests": [],
        "token_digests": [],
        "obstacles": [],
        "replaceable": list(map(str, replaceable)),
        "has_user": any(user.pw_name == "consul" for user in pwd.getpwall()),
    }
    if not agents:
        return found
    first = agents[0]
    found.update(
        origin="own" if first.is_own else "foreign",
        adopted=agent.read(_ADOPTED).strip() == first.data_dir,
        running=bool(first.pid),
        data_dir=first.data_dir,
        datacenter=str(first.settings.get("datacenter") or "dc1").lower(),
        name=str(first.settings.get("node_name") or socket.gethostname()),
        server=bool(first.settings.get("server")),
        key_digests=[agent.digest(key) for key in first.gossip_keys],
    )
    if first.is_own:
        found.update(stage=first.stage, token_digests=first.token_digests)
    else:
        obstacles = list(_obstacles(first))
        if len(agents) > 1:
            obstacles.append(f"another agent has its data in {agents[1].data_dir}")
        found.update(
            unit=first.unit,
            members=_members(first, "local"),
            obstacles=obstacles,
            hint=SNAPSHOT_HINT,
        )
    return found


def _obstacles(old: Agent) -> Iterator[str]:
    """Yield the properties of an agent that would be lost or broken by an adoption."""
    settings = old.settings
    if old.pid and not old.unit:
        yield "no systemd service runs it directly"
        return
    if not old.files and not old.flags:
        yield f"it has data in {old.data_dir}, but no configuration"
        return
    yield from old.unreadable
    if not agent.has_data(old.data_dir):
        yield "it has no data on disk"
    if old.block("acl").get("enabled") or settings.get("acl_datacenter"):
        yield "it has its own ACLs"
    tls_keys = ("ca_file", "ca_path", "cert_file", "verify_incoming", "verify_outgoing", "tls")
    if any(map(settings.get, tls_keys)) or any(old.block("auto_encrypt").values()):
        yield "it has its own TLS"
    if not old.gossip_keys:
        yield "it has no gossip key"
    yield from _obstacles_of_settings(old)
    yield from _obstacles_of_program(old)


def _obstacles_of_settings(old: Agent) -> Iterator[str]:
    settings = old.settings
    datacenter = str(settings.get("datacenter") or "dc1").lower()
    datacenters = {name.rpartition(".")[2] for name in _members(old, "remote")}
    datacenters.add(str(settings.get("primary_datacenter") or datacenter).lower())
    if datacenters != {datacenter} or settings.get("retry_join_wan"):
        yield "it is federated with other datacenters"
    if settings.get("client_addr", "127.0.0.1") != "127.0.0.1" or old.block("addresses"):
        yield "client_addr or addresses opens its API, which the role serves only on 127.0.0.1"
    for name, port in old.block("ports").items():
        if name == "https" or port != _PORTS.get(name, port):
            yield f"it sets ports.{name} to {port}"
    if str(settings.get("domain", "consul")).rstrip(".") != "consul":
        yield "it sets domain"
    if settings.get("node_id"):
        yield "it sets node_id"
    for name in sorted(old.flags.keys() - _REPLACED - _HARMLESS_FLAGS):
        yield f"-{name.replace('_', '-')} is on its command line instead of in a file"


def _obstacles_of_program(old: Agent) -> Iterator[str]:
    program, installed = shutil.which(old.program), shutil.which("consul")
    if not installed or not program or not Path(program).samefile(installed):
        yield f"its program {old.program} is not the `consul` in the PATH"
        return
    version = re.search(r"Consul v(\d+)\.(\d+)\.(\d+)", agent.run(installed, "version").stdout)
    if not version or tuple(map(int, version.groups())) < _OLDEST_VERSION:
        yield f"it is older than Consul {'.'.join(map(str, _OLDEST_VERSION))}"


def _differences(
    found: dict[str, Any], name: str, address: str, is_server: bool, nodes: list[str]
) -> Iterator[str]:
    """Yield how an agent differs from the declared node."""
    own_name, members = found["name"], found["members"]
    if own_name != name:
        yield f"its node name is {own_name}, so the server has to be listed as {own_name}=USER@HOST"
    if found["server"] != is_server:
        roles = ("server", "worker") if found["server"] else ("client", "manager")
        yield "it is a Consul {}, but declared as a {} (see --managers)".format(*roles)
    if address and members.get(own_name, address) != address:
        yield f"its address is {members[own_name]}, but its cluster_address is {address}"
    unlisted = sorted(members.keys() - {own_name, *nodes})
    if unlisted:
        yield f"its cluster has members that are not listed: {', '.join(unlisted)}"


def _members(old: Agent, pool: str) -> dict[str, str]:
    """Return the address of each member that was alive, from the agent's log of its gossip pool."""
    members: dict[str, str] = {}
    for line in agent.read(Path(old.data_dir or "/", "serf", f"{pool}.snapshot")).splitlines():
        event, _, member = line.partition(": ")
        if event == "alive":
            name, _, address = member.rpartition(" ")
            members[name] = address.rpartition(":")[0].strip("[]")
        elif event == "not-alive":
            members.pop(member, None)
    return members


def _other_settings(old: Agent) -> dict[Path, str]:
    """Return the files that keep an agent's other settings. "" stands for a file to remove."""
    # The role's service reads the whole folder, including files that the old one ignored.
    files = {path: "" for path in agent.config_files(CONFIG_DIRECTORY) if path not in old.files}
    for number, (path, text) in enumerate(old.files.items(), 1):
        if path.parent == CONFIG_DIRECTORY:
            is_replaced = any(setting.key in _REPLACED for setting in hcl.parse(text))
            if not is_replaced and path not in (CONFIG, JOIN) and _is_readable(path):
                continue
            files[path] = ""
        rest = hcl.without(text, _REPLACED)
        if rest:
            suffix = "json" if hcl.is_json(text) else "hcl"
            files[CONFIG_DIRECTORY / f"kept-{number:02}-{path.stem}.{suffix}"] = rest
    return files


def _is_readable(path: Path) -> bool:
    """Return whether the user consul can read a file."""
    status, user = path.stat(), pwd.getpwnam("consul")
    bit = 0o400 if status.st_uid == user.pw_uid else 0o40 if status.st_gid == user.pw_gid else 0o4
    return bool(status.st_mode & bit)


def _is_enabled(unit: str) -> bool:
    return agent.unit_property(unit, "UnitFileState") == "enabled"


def _switch(old: Agent, new_files: dict[Path, str]) -> bool:
    """Replace the old service with the role's, and return whether it has started."""
    if old.unit:
        agent.run("systemctl", "stop", "--", old.unit)
        agent.run("systemctl", "reset-failed", "--", old.unit)  # Consul exits with 1.
        agent.run("systemctl", "disable", "--", old.unit)
    group = grp.getgrnam("consul").gr_gid
    CONFIG_DIRECTORY.mkdir(exist_ok=True)
    for path, text in new_files.items():
        if text:
            service.write(path, text, *(((0, 0), 0o644) if path == UNIT else ((0, group), 0o640)))
        else:
            path.unlink()
    _give_data(old.data_dir, pwd.getpwnam("consul").pw_uid, group)
    agent.run("systemctl", "daemon-reload")
    if not service.restart(UNIT.name):
        return False
    os.chown(CONFIG_DIRECTORY, 0, group)
    CONFIG_DIRECTORY.chmod(0o750)
    return agent.run("systemctl", "enable", UNIT.name).returncode == 0


def _undo() -> bool:
    """Put back what an adoption has changed. Return False if the old agent does not start."""
    pending = json.loads(agent.read(_PENDING))
    found = pending["found"]
    agent.run("systemctl", "disable", "--now", UNIT.name)
    agent.run("systemctl", "reset-failed", UNIT.name)
    service.restore(pending["files"])
    _give_data(found["data_dir"], *pending["owner"])
    for unit in pending["enabled"]:
        agent.run("systemctl", "enable", "--", unit)
    is_back = not found["running"] or service.restart(found["unit"])
    _PENDING.unlink()
    return is_back


def _give_data(directory: str, user: int, group: int) -> None:
    """Change the owner of Consul's state. The directory may also hold other files."""
    os.chown(directory, user, group)
    for name in _DATA:
        for path in (Path(directory, name), *Path(directory, name).rglob("*")):
            with suppress(FileNotFoundError):
                os.chown(path, user, group, follow_symlinks=False)
