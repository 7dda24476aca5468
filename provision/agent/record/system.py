"""Read the packages, users, units, ports, firewall rules and kernel settings of a machine."""

from __future__ import annotations

import base64
import contextlib
import glob
import hashlib
import itertools
import os
import re
import stat
import time
from typing import Callable, Dict, Iterator, List, Sequence

from provision.agent.packages import dpkg
from provision.agent.record.reading import Section, Unreadable, output, text

UNREAD = "unread"
"""The section that has a ``reason`` for each kind of thing that could not be read."""

_KEY = re.compile(r"(?P<options>.*?)\b(?:ssh|ecdsa|sk)-\S+ (?P<key>AAAA\S+) ?(?P<comment>.*)")
_UNIT_FIELDS = "Id,ActiveState,BusName,Type,Transient,TriggeredBy,UnitFileState"
_LISTED_UNITS = ("--type=service,timer,socket,path", "--no-legend", "--plain")
_SWITCHED = ("enabled", "disabled", "masked")
# These start whenever a program asks for them, or belong to the rehearsal.
_OTHER_UNITS = re.compile(
    r"(dbus|systemd-logind)\.(service|socket)|provision-(rehearsal|simulation).*|user(-runtime-dir)?@.*"
)
_OTHER_SETTINGS = re.compile(
    r"kernel\.(ns_last_pid|random\..*|tainted)|fs\.binfmt_misc\..*|.*fastopen_key|vm\.stat_refresh"
    r"|net\.\w+\.(conf|neigh)\.(?!all\.|default\.).*"
)
_OTHER_RULES = re.compile(r"DOCKER|docker0|docker_gwbridge|br-[0-9a-f]{12}|provision_rehearsal")
_OTHER_MOUNTS = re.compile(r"/(dev|proc|run|sys|var/lib/(docker|containerd))/.*")
_FIRST_TEMPORARY_PORT = 32768
_RESOLVER_OF_ENGINE = "127.0.0.11"
_SETTLING, _LONGEST_SETTLING = 0.2, 20.0


def read(replacements: Sequence[Sequence[str]]) -> Dict[str, Section]:
    """Return each section by name, once the machine has become quiet."""
    settle()
    readers: Dict[str, Callable[[], Section]] = {
        "package": _packages,
        "user": _users,
        "group": lambda: {row[0]: {"ID": row[2]} for row in _rows("/etc/group", 4)},
        "key": lambda: _keys([old for old, _ in replacements]),
        "unit": _units,
        "port": _ports,
        "firewall rule": lambda: {rule: {} for rule in _rules() if not _OTHER_RULES.search(rule)},
        "kernel setting": _settings,
        "mount": _mounts,
    }
    sections: Dict[str, Section] = {UNREAD: {}}
    for kind, reader in readers.items():
        try:
            sections[kind] = reader()
        except Unreadable as error:
            sections[UNREAD][kind] = {"reason": str(error)}
    return sections


def settle() -> None:
    """Wait for services that are starting. They use the CPU until they listen on their ports."""
    deadline, ticks = time.monotonic() + _LONGEST_SETTLING, _cpu_ticks()
    while time.monotonic() < deadline:
        time.sleep(_SETTLING)
        earlier, ticks = ticks, _cpu_ticks()
        if abs(ticks - earlier) <= 1 and not _has_jobs():
            return


def _has_jobs() -> bool:
    with contextlib.suppress(Unreadable):  # Reading the units reports that.
        return bool(output("systemctl", "list-jobs", "--no-legend"))
    return False


def _cpu_ticks() -> int:
    ticks = 0
    for path in glob.glob("/proc/[0-9]*/stat"):
        name, _, rest = text(path).rpartition(")")
        is_cluster = name.endswith(("(consul", "(dockerd", "(containerd"))  # They never rest.
        if rest and not is_cluster and path != "/proc/{}/stat".format(os.getpid()):
            ticks += sum(map(int, rest.split()[11:13]))
    return ticks


def _packages() -> Section:
    stanzas = text(dpkg.EXTENDED_STATES).split("\n\n")
    automatic = {stanza.split()[1] for stanza in stanzas if "Auto-Installed: 1" in stanza}
    fields = "${db:Status-Abbrev}\t${Package}\t${Version}\n"
    rows = (line.split("\t") for line in output("dpkg-query", "-Wf", fields).splitlines())
    return {
        name: {
            "version": version,
            "held": "yes" if status[0] == "h" else "no",
            "automatic": "yes" if name in automatic else "no",
        }
        for status, name, version in rows
        if status[1] not in "nc"
    }


def _users() -> Section:
    groups = _rows("/etc/group", 4)
    group_names = {row[2]: row[0] for row in groups}
    shadows = {row[0]: row for row in _rows("/etc/shadow", 9)}
    users = {}
    for name, _, number, group, comment, home, shell in _rows("/etc/passwd", 7):
        shadow = shadows.get(name) or [name, "", "", "", "", "", "", ""]
        password = shadow[1]
        users[name] = {
            "ID": number,
            "group": group_names.get(group, group),
            "groups": ", ".join(sorted(row[0] for row in groups if name in row[-1].split(","))),
            "comment": comment,
            "home": home,
            "shell": shell,
            "password": "set" if password.startswith("$") else "locked" if password else "empty",
            "hash": hashlib.sha256(password.encode()).hexdigest()[:24],
            "expiry": ":".join(shadow[3:8]),
        }
    return users


def _keys(own_keys: Sequence[str]) -> Section:
    keys = {}
    for row in _rows("/etc/passwd", 7):
        for line in text(row[5] + "/.ssh/authorized_keys").splitlines():
            match = _KEY.fullmatch(line.strip())
            if not match or line.startswith("#") or match.group("key") in own_keys:
                continue
            with contextlib.suppress(ValueError):
                digest = hashlib.sha256(base64.b64decode(match.group("key"))).digest()
                name = "SHA256:{} of {}".format(base64.b64encode(digest).decode()[:12], row[0])
                options = hashlib.sha256(match.group("options").encode()).hexdigest()[:24]
                keys[name] = {"comment": match.group("comment"), "hash": options}
    return keys


def loaded_units(more_fields: str) -> Iterator[Dict[str, str]]:
    """Yield the properties of the units that run or have failed, unless that is a matter of chance.

    Raises:
        Unreadable: systemd does not answer.
    """
    listed = output("systemctl", "list-units", *_LISTED_UNITS).splitlines()
    names = [line.split()[0] for line in listed]
    properties = "--property={},{}".format(_UNIT_FIELDS, more_fields)
    blocks = output("systemctl", "show", properties, "--", *names).split("\n\n") if names else []
    for block in blocks:
        fields: Dict[str, str] = {}
        for name, _, value in (line.partition("=") for line in block.splitlines()):
            fields[name] = fields[name] + "\n" + value if name in fields else value
        is_job = fields.get("Type") == "oneshot" and fields.get("TriggeredBy")
        is_on_demand = fields.get("BusName") and fields.get("UnitFileState") not in _SWITCHED
        is_other = fields["Transient"] == "yes" or _OTHER_UNITS.fullmatch(fields["Id"])
        if not (is_job or is_on_demand or is_other):
            yield fields


def _units() -> Section:
    files = map(str.split, output("systemctl", "list-unit-files", *_LISTED_UNITS).splitlines())
    units = {
        row[0]: {"boot": row[1], "state": "inactive"}
        for row in files
        if row[1] in _SWITCHED and "@." not in row[0] and not _OTHER_UNITS.fullmatch(row[0])
    }
    for fields in loaded_units("InvocationID,ExecReload,SubState"):
        reloads = re.findall(r" pid=([1-9]\d*)", fields.get("ExecReload", ""))
        state = "failed" if fields["SubState"] == "auto-restart" else fields["ActiveState"]
        units.setdefault(fields["Id"], {"boot": "static"}).update(
            state=state, start=fields["InvocationID"], reload=" ".join(reloads)
        )
    return units


def _ports() -> Section:
    """Return the listening ports. One whose number may be random has the property ``program``."""
    addresses: Dict[str, List[str]] = {}
    programs = {}
    for line in output("ss", "-Hlntup").splitlines():
        protocol, _, _, _, local = line.split()[:5]
        address, _, port = local.rpartition(":")
        program = line.partition('users:(("')[2].partition('"')[0]
        is_high = int(port) >= _FIRST_TEMPORARY_PORT
        # The kernel's own sockets, such as WireGuard's, have no program and are no clients.
        is_client = protocol == "udp" and is_high and bool(program)
        if is_client or address == _RESOLVER_OF_ENGINE:
            continue
        name = "{}/{}".format(port, protocol)
        addresses.setdefault(name, []).append(address)
        if is_high or program.startswith("rpc."):
            programs[name] = program or "the kernel"
    ports = {name: {"address": ", ".join(sorted(set(own)))} for name, own in addresses.items()}
    for name, program in programs.items():
        ports[name]["program"] = program
    return ports


def _rules() -> Iterator[str]:
    for program in ("iptables", "ip6tables"):
        table = ""
        for line in output(program + "-save").splitlines():
            table = line[1:] if line.startswith("*") else table
            prefix = program if table == "filter" else "{} -t {}".format(program, table)
            if line.startswith("-A"):
                yield "{} {}".format(prefix, line)
            elif line.startswith(":") and line.split()[1] == "DROP":
                yield "{} -P {} DROP".format(prefix, line[1:].split()[0])
    place: List[str] = []
    for line in map(str.strip, output("nft", "--stateless", "list", "ruleset").splitlines()):
        if line.endswith("{") and "=" not in line:
            place.append(" ".join(line.split()[1:-1]))
        elif line == "}":
            del place[-1:]
        elif line and place and not re.fullmatch(r"ip6? (filter|nat|mangle|raw)", place[0]):
            yield "nft {}: {}".format(" ".join(place), line)


def _settings() -> Section:
    settings = {}
    trees = (os.walk("/proc/sys/" + area) for area in ("dev", "fs", "kernel", "net", "user", "vm"))
    for folder, _, names in itertools.chain.from_iterable(trees):
        for path in (os.path.join(folder, name) for name in names):
            name = path[len("/proc/sys/") :].replace("/", ".")
            with contextlib.suppress(OSError):
                if not _OTHER_SETTINGS.fullmatch(name) and os.stat(path).st_mode & stat.S_IWUSR:
                    settings[name] = {"value": " ".join(text(path).split())}
    return settings


def _mounts() -> Section:
    rows = (line.split() for line in text("/proc/self/mounts").splitlines())
    return {
        row[1]: {"type": _file_system(row[0], row[2]), "access": row[3].partition(",")[0]}
        for row in rows
        if not _OTHER_MOUNTS.fullmatch(row[1])
    }


def _file_system(source: str, kind: str) -> str:
    """Return the type that a server has. A container shows a share as a folder in memory."""
    if kind == "tmpfs" and source.startswith("//"):
        return "cifs"
    return "nfs" if kind == "tmpfs" and ":/" in source else kind


def _rows(path: str, fields: int) -> List[List[str]]:
    rows = (line.split(":") for line in text(path).splitlines())
    return [row for row in rows if len(row) == fields]
