"""Run the commands that the last release has documented, from tests/contract/workflows/."""

import json
import os
import subprocess
import sys
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest
import yaml

from tests.integration.cluster.existing.servers import command_line, existing_servers
from tests.software import SOFTWARE
from tests.terminal import on_terminal
from tests.waiting import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(1500)]

ROOT = Path(__file__).parents[3]
TASKS = "[copy: {content: hello, dest: /etc/page}]"
FILES = {
    "site.yml": f"- {{hosts: all, tasks: {TASKS}}}",
    "roles/web/tasks/main.yml": TASKS,
    "roles/web/tests/test_web.py": "def test_page(host): assert host.file('/etc/page').exists",
    "molecule/default/molecule.yml": "platforms: [{name: instance, image: 'debian:12'}]",
    "molecule/default/converge.yml": f"- {{hosts: all, tasks: {TASKS}}}",
    "tests/test_shop.py": "import the_application",
    "shop/Dockerfile": "FROM scratch\nCOPY Dockerfile /\n",
    "compose.yaml": "services: {web: {build: shop, deploy: {replicas: 0}}}",
}
JOBS = ("ci", "drift")


def workflows():
    """Return the workflows. Only the CI jobs are short, because they need a single node."""
    (file,) = ROOT.glob("tests/contract/workflows/*.yml")
    return [
        pytest.param(name, lines, id=name, marks=() if name in JOBS else pytest.mark.long)
        for name, lines in yaml.safe_load(file.read_text()).items()
    ]


@pytest.fixture
def cluster(tmp_path, monkeypatch):
    cluster = command_line(tmp_path)
    for name, text in FILES.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
    monkeypatch.setenv("PROVISION_CLUSTER", cluster.cluster)
    monkeypatch.setenv("PROVISION_PASSPHRASE", "only for this workflow")
    monkeypatch.setenv("ACTION", str(ROOT / "ci"))
    return cluster


@pytest.mark.parametrize(("name", "lines"), workflows())
def test_a_documented_workflow_still_works(cluster, name, lines):
    folder, shell = cluster.folder, ["sh", "-c"]
    project = {"name": cluster.cluster, "driver": "docker", "variables": SOFTWARE}
    if name in JOBS:
        project |= {"nodes": 1, "driver_options": {"image-source": "auto"}}
    script = "\n".join(lines).replace("swarm-node", f"{cluster.cluster}-node")
    with ExitStack() as stack:
        if name == "servers":
            del project["driver"]
            (folder / "inventory").mkdir()
            servers = stack.enter_context(existing_servers(folder / "servers", 3))
            for number, server in enumerate(servers, 1):
                script = script.replace(f"SERVER{number}", server.address)
                server.inventory(folder / "inventory" / server.name)
            (folder / "inventory/keys").write_text(
                f"[all:vars]\nansible_ssh_common_args=-oUserKnownHostsFile={server.node.known_hosts}"
            )
            shell = ["ssh-agent", *shell, 'ssh-add -q "$0" && eval "$1"', server.node.key_file]
        (folder / "provision.yaml").write_text(json.dumps(project))

        def run(line):
            return subprocess.run(
                [*shell, line], cwd=folder, stdin=subprocess.DEVNULL, capture_output=True, text=True
            )

        stack.callback(run, "provision down --yes")
        for line in script.splitlines():
            if line == "provision down":
                with on_terminal(line.split(), folder) as terminal:
                    terminal.answer(r"\[y/N\]", "y\n")
                    terminal.finish()
            elif line == "provision status":  # It fails if a server is slow for a moment.
                eventually(partial(run, line), accept=lambda r: not r.returncode, interval=3)
            else:
                result = run(line)
                assert not result.returncode, f"{line}\n{result.stdout[-4000:]}{result.stderr}"
