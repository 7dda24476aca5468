#!/usr/bin/env python3
"""Measure a second `provision rehearse --since`, and Molecule with the old revision as `prepare`.

    benchmarks/since.py [--rounds N]

The role installs nginx on three plain machines, and the edit changes one line of its settings.
Both tools play the edit twice. The round that fills provision's cache is not measured.
"""

import argparse
import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from common import peers
from common.measure import Contender, interleaved
from common.results import save

from provision.machines.docker.engine import Engine
from provision.machines.docker.node_image import NodeImages
from provision.rehearsal.changes import cache

PACKAGE = "- name: Install nginx\n  ansible.builtin.apt: {name: nginx, update_cache: true}\n\n"
HOSTS = "".join(f"web{n} ansible_host=198.51.100.{n} ansible_user=root\n" for n in (1, 2, 3))
SEQUENCE = ["create", "prepare", "converge", "idempotence", "destroy"]


def write_project(project: Path) -> None:
    """Commit the role, keep a copy of it for Molecule, and edit it."""
    shutil.copytree(peers.HERE / "role", project)
    tasks, scenario = project / "web/tasks/main.yml", project / "molecule/default"
    tasks.write_text(PACKAGE + tasks.read_text())
    shutil.copytree(project / "web", project / "old")
    playbook = (scenario / "converge.yml").read_text()
    (project / "site.yml").write_text(playbook)
    (project / "hosts").write_text(HOSTS)
    (scenario / "prepare.yml").write_text(playbook.replace("[web]", "[old]"))
    with (scenario / "molecule.yml").open("a") as file:
        file.write(f"scenario: {json.dumps({'test_sequence': SEQUENCE})}\n")
    git = ["git", "-c", "user.name=benchmark", "-c", "user.email=benchmark@example.com"]
    for command in (["init", "--quiet"], ["add", "."], ["commit", "--quiet", "--message=old"]):
        subprocess.run([*git, *command], cwd=project, check=True)
    with (project / "web/templates/web.conf.j2").open("a") as file:
        file.write("workers = 8\n")


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--rounds", type=int, default=3)
    rounds = parser.parse_args().rounds
    molecule = peers.peer("molecule")
    since = [peers.peer("provision"), "rehearse", "site.yml", "-i", "hosts", "--since", "HEAD"]
    image = NodeImages(Engine()).ensure(None, lambda machine, line: None)
    with tempfile.TemporaryDirectory() as folder:
        project = Path(folder, "project")
        write_project(project)
        os.environ["XDG_CACHE_HOME"] = f"{folder}/cache"
        environment = {
            "PATH": f"{molecule.parent}{os.pathsep}{os.environ['PATH']}",
            "PROVISION_DIR": f"{folder}/state",
            "ANSIBLE_HOME": f"{folder}/ansible",
            "ANSIBLE_PIPELINING": "1",
            "NODE_IMAGE": image,
        }
        contenders = [
            Contender("provision", [*since, "--no-leftovers", "--no-tests"], environment, project),
            Contender("molecule", [molecule, "test"], environment, project),
        ]
        try:
            figures = interleaved(contenders, rounds)
        finally:
            cache.clear()
    save("since", "measuring an edit again, 3 machines", figures)


if __name__ == "__main__":
    main()
