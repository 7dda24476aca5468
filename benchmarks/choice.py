#!/usr/bin/env python3
"""Measure the edit of one role in inventories of different sizes, each with hosts of ten kinds.

    benchmarks/choice.py [--rounds N]

`rehearse --since` runs for 10 and for 300 hosts, and `plan` chooses among 1,400 and 14,000.
"""

import argparse
import json
import os
import subprocess
import tempfile
from ipaddress import ip_address
from pathlib import Path

from common import peers
from common.measure import Contender, interleaved
from common.results import save

from provision.rehearsal.changes import cache

KINDS = ("web", "app", "db", "cache", "queue", "mail", "dns", "log", "proxy", "build")
REHEARSE = ("rehearse", "site.yml", "--since", "HEAD")
PLAN = ("plan", "--rehearse", "--since", "HEAD")
CASES = {
    "rehearse, 10 hosts": (REHEARSE, 10),
    "rehearse, 300 hosts": (REHEARSE, 300),
    "plan, 1,400 hosts": (PLAN, 1400),
    "plan, 14,000 hosts": (PLAN, 14000),
}


def write_project(project: Path, count: int) -> None:
    """Commit a role for all hosts and one per kind, and edit the first kind's template."""
    files = {"ansible.cfg": "[defaults]\ninventory = hosts\n", "hosts": ""}
    addresses = (ip_address("198.18.0.1") + number for number in range(count))
    for kind in KINDS:
        numbers = range(1, count // len(KINDS) + 1)
        lines = (f"{kind}{n} ansible_host={next(addresses)} ansible_user=root\n" for n in numbers)
        files["hosts"] += f"[{kind}]\n{''.join(lines)}"
    for role in ("all", *KINDS):
        task = {"template": {"src": "settings.j2", "dest": f"/etc/{role}.conf", "mode": "0644"}}
        files[f"roles/{role}/tasks/main.yml"] = json.dumps([task])
        files[f"roles/{role}/templates/settings.j2"] = "{{ inventory_hostname }} {{ workers }}\n"
        files[f"group_vars/{role}.yml"] = "workers: 2\n"
    files["site.yml"] = json.dumps([{"hosts": role, "roles": [role]} for role in ("all", *KINDS)])
    for name, text in files.items():
        (project / name).parent.mkdir(parents=True, exist_ok=True)
        (project / name).write_text(text)
    git = ["git", "-c", "user.name=benchmark", "-c", "user.email=benchmark@example.com"]
    for command in (["init", "--quiet"], ["add", "."], ["commit", "--quiet", "--message=old"]):
        subprocess.run([*git, *command], cwd=project, check=True)
    with (project / f"roles/{KINDS[0]}/templates/settings.j2").open("a") as file:
        file.write("timeout = 8\n")


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--rounds", type=int, default=3)
    rounds = parser.parse_args().rounds
    with tempfile.TemporaryDirectory() as folder:
        os.environ["XDG_CACHE_HOME"] = f"{folder}/cache"
        contenders = []
        for name, (words, count) in CASES.items():
            write_project(project := Path(folder, str(count)), count)
            command, environment = (
                [peers.peer("provision"), *words],
                {"PROVISION_DIR": f"{folder}/state"},
            )
            contenders.append(Contender(name, command, environment, project, before=cache.clear))
        try:
            figures = interleaved(contenders, rounds, warm_up=False)
        finally:
            cache.clear()
    baselines = {name: list(CASES)[number // 2 * 2] for number, name in enumerate(CASES)}
    save(
        "choice",
        "one edited role in large inventories",
        figures,
        base="smaller",
        baselines=baselines,
    )


if __name__ == "__main__":
    main()
