"""Store the settings from the standard input, and start the service with them.

It prints "changed" if it has done anything.
"""

from __future__ import annotations

import glob
import hashlib
import json
import os
import socket
import subprocess
import sys
from ipaddress import ip_network

import downloads
from keeper import RUNTIME, STATE, load, open_hosts, save, show
from layout import Layout

TYPE_CHECKING = False
if TYPE_CHECKING:
    from layout import Original, Settings

SERVICE = "provision-rehearsal-network.service"
FOLDER = os.path.dirname(os.path.abspath(__file__))
UNIT = f"""\
[Unit]
Description=Lead the names and addresses of the servers to the rehearsal's machines
DefaultDependencies=no
After=sysinit.target
Before=basic.target sockets.target shutdown.target
Conflicts=shutdown.target

[Service]
Type=notify
ExecStart=/usr/bin/python3 -BEs {FOLDER}/keeper.py
Restart=always

[Install]
WantedBy=basic.target
"""
RESOLVED = "/usr/lib/systemd/resolved.conf.d/provision-rehearsal.conf"
HOSTS, COMMENT = "/etc/hosts", " # rehearsal"
NOWHERE = "169.254.53.54"


def original_network(settings: Settings) -> Original:
    """Return the network of the machine before any playbook has changed it."""
    interfaces = {
        entry["local"]: link["ifname"]
        for link in show("address")
        for entry in link["addr_info"]
        if entry
    }
    interface = interfaces[settings["machine"]]
    default = next((route for route in show("route", "show", "default") if "gateway" in route), {})
    gateway, name_servers = default.get("gateway", ""), downloads.name_servers()
    endpoints = [*downloads.configured(), *settings["proxies"], *((s, 53) for s in name_servers)]
    resolved = downloads.resolve(host for host, _ in endpoints)
    uplink = default.get("dev", interface)
    own = [address for address, name in interfaces.items() if name in (interface, uplink)]
    entries = (entry for link in show("address") for entry in link["addr_info"] if entry)
    prefix = next(entry["prefixlen"] for entry in entries if entry["local"] == settings["machine"])
    return {
        "machine": settings["machine"],
        "controller": str(ip_network(f"{settings['machine']}/{prefix}", strict=False)[1]),
        "host_name": socket.gethostname(),
        "interface": interface,
        "uplink": uplink,
        "links": [link["ifname"] for link in show("link")],
        "gateway": gateway,
        "addresses": [*own, gateway],
        "name_servers": name_servers,
        "services": [
            {"host": host, "port": port, "address": address}
            for host, port in endpoints
            for address in resolved[host]
        ],
    }


def hosts_lines(
    settings: Settings, host_name: str, names: dict[str, list[str]], has_name_server: bool
) -> list[str]:
    """Return the lines for /etc/hosts. The first one decides the fact ``fqdn``.

    Others would hide those that a playbook adds for the same names. So a name stays with the name
    server if the inventory has an address for it, unless resolvers take it for multicast DNS.
    """
    full_names = [n for n in settings["own_names"] if n.startswith(f"{host_name.lower()}.")]
    own = [*(name for name in full_names[:1] if name in names), host_name]
    address = names.get(own[0].lower()) or [settings["machine"]]
    lines = [f"{address[0]} {' '.join(own)}"]
    for name, addresses in names.items():
        is_own_address = addresses == [settings["names"][name]["machine"]]
        is_listed = is_own_address or name.endswith(".local") or not has_name_server
        if name not in own and is_listed:
            lines.append(f"{addresses[0] if addresses else NOWHERE} {name}")
    return [line + COMMENT for line in lines]


def with_hosts_lines(text: str, lines: list[str], had_lines: bool) -> str:
    """Return /etc/hosts with these lines. A file that a playbook has replaced stays as it is."""
    others = [line for line in text.splitlines() if not line.endswith(COMMENT)]
    if had_lines and len(others) == len(text.splitlines()):
        return text
    return "".join(f"{line}\n" for line in [*lines, *others])


def write(path: str, text: str) -> bool:
    """Write a file in place, and return whether it has changed."""
    if downloads.read(path) == text:
        return False
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)
    return True


def systemctl(*arguments: str) -> bool:
    return subprocess.run(["systemctl", "--quiet", *arguments], check=False).returncode == 0


def start() -> None:
    unit, link = (f"/etc/systemd/system/{part}{SERVICE}" for part in ("", "basic.target.wants/"))
    is_new = not os.path.lexists(unit) and not os.path.lexists(link)
    has_changed = write(unit, UNIT)
    if is_new:  # `systemctl enable` would reload all units, which takes as long as the rest.
        os.makedirs(os.path.dirname(link), exist_ok=True)
        os.symlink(unit, link)
    elif has_changed or not systemctl("is-enabled", SERVICE):
        systemctl("enable", SERVICE)
    if not systemctl("restart", SERVICE):
        log = ["journalctl", "--unit", SERVICE, "--lines=8", "--output=cat"]
        sys.exit(f"{SERVICE} does not start:\n{subprocess.check_output(log, text=True)}")
    # systemd-resolved would keep a name such as db1 from the name server, and has cached answers.
    # With LLMNR, it would also get the other machine's own addresses for that name.
    write(RESOLVED, "[Resolve]\nResolveUnicastSingleLabel=yes\nLLMNR=no\n")
    if os.path.exists("/run/systemd/resolve"):
        systemctl("try-restart", "systemd-resolved.service")


def main() -> None:
    os.umask(0o022)
    settings: Settings = json.load(sys.stdin)
    sources = [downloads.read(path) for path in sorted(glob.glob(f"{FOLDER}/*.py"))]
    digest = hashlib.sha256(json.dumps([settings, sources], sort_keys=True).encode()).hexdigest()
    finished = load(f"{STATE}/finished.json", {})
    if finished.get("digest") == digest and systemctl("is-active", SERVICE):
        return
    save(f"{STATE}/finished.json", {**finished, "digest": ""})
    original = load(f"{STATE}/original.json", {})
    if original.get("machine") != settings["machine"]:
        original, finished = original_network(settings), {}
        save(f"{STATE}/original.json", original)
    save(f"{STATE}/settings.json", settings)
    save(f"{STATE}/resolved.json", downloads.resolve(open_hosts(settings)))
    start()
    has_name_server = not load(f"{RUNTIME}/report.json")["refusal"]
    names = Layout(settings, original).names()
    lines = hosts_lines(settings, original["host_name"], names, has_name_server)
    write(HOSTS, with_hosts_lines(downloads.read(HOSTS), lines, bool(finished.get("has_lines"))))
    save(f"{STATE}/finished.json", {"digest": digest, "has_lines": True})
    print("changed")


if __name__ == "__main__":
    main()
