"""Load and remove the nftables rules that restrict the cluster's ports."""

from __future__ import annotations

import os
import subprocess
from typing import List

from provision.agent.cluster.survey.network import NFT, RULES, TABLE
from provision.agent.filesystem import files

SERVICE = "provision-ports.service"

UNIT_FILE = f"/etc/systemd/system/{SERVICE}"

# The usual configuration of nftables.service removes all tables when it starts or reloads.
_UNIT = f"""\
[Unit]
Description=Restrict the cluster's ports to its nodes
DefaultDependencies=no
After=local-fs.target nftables.service
Before=network-pre.target docker.socket docker.service consul.service
Wants=network-pre.target
PartOf=nftables.service
ReloadPropagatedFrom=nftables.service

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart={NFT} --file {RULES}
ExecReload={NFT} --file {RULES}

[Install]
WantedBy=sysinit.target nftables.service
"""


def load(rules: str) -> None:
    """Load rules now and at each boot."""
    os.makedirs(os.path.dirname(RULES), exist_ok=True)
    files.replace(RULES + ".new", rules.encode())
    _run(NFT, "--file", RULES + ".new")
    files.replace(UNIT_FILE, _UNIT.encode())
    _run("systemctl", "enable", "--quiet", SERVICE)
    # The rules get their final name last, so that the next run repeats an interrupted one.
    os.rename(RULES + ".new", RULES)
    _run("systemctl", "start", SERVICE)


def remove() -> None:
    """Remove the rules, even those of an interrupted ``load``."""
    paths = [path for path in (RULES, RULES + ".new") if os.path.exists(path)]
    if not paths:
        return
    if os.path.exists(UNIT_FILE):
        _run("systemctl", "disable", "--quiet", "--now", SERVICE)
        os.remove(UNIT_FILE)
    _run("systemctl", "daemon-reload")
    if os.path.exists(NFT) and f"table {TABLE}" in _run(NFT, "list", "tables", check=False):
        _run(NFT, "delete", "table", *TABLE.split())
    for path in paths:
        os.remove(path)


def _run(*argv: str, check: bool = True) -> List[str]:
    ended = subprocess.run(argv, input="", capture_output=True, errors="replace", check=False)
    if check and ended.returncode:
        raise OSError(ended.stderr.strip() or f"{argv[0]} failed")
    return ended.stdout.splitlines()
