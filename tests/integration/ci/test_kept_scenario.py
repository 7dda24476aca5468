"""`verify`, `ssh` and `scp` reach the hosts of a Molecule scenario that `test --on` has kept."""

import json
import secrets
import subprocess
from pathlib import Path

import pytest

from tests import platform_images
from tests.differential.scenarios import on_platforms, platform
from tests.integration.ci.test_throwaway import provision

SCENARIO = Path("molecule/default")


def write(files):
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path / "state"))


@pytest.mark.cluster
@pytest.mark.parametrize("has_node", [False, pytest.param(True, marks=pytest.mark.long)])
def test_the_hosts_of_a_kept_scenario_are_verified(project, has_node):
    platform_images.build()
    name = f"kept-{secrets.token_hex(3)}"
    entries = [platform("web"), *([platform("db", "debian")] if has_node else [])]
    converge = {"copy": {"content": "converged", "dest": "/root/result"}}
    on_platforms(0, entries, converge).write(Path())
    write(
        {
            "checks/test_result.py": "testinfra_hosts = ['ansible://all']\n"
            "def test_result(host):\n"
            "    assert host.file('/root/result').content_string == 'converged'\n"
            "    assert host.ansible.get_variables()['inventory_hostname']\n",
            "broken": "broken",
        }
    )
    on_kept = ("--cluster", name)
    verify = (*on_kept, "verify", "--no-builtin", "checks/", "--json", "report.json")
    first = "web" if has_node else f"{name}-node-1"
    try:
        provision("test", str(SCENARIO), "--on", name, "--no-tests")
        provision(*verify)
        assert json.loads(Path("report.json").read_text())["passed"] == len(entries)

        provision(*on_kept, "ssh", first, "test -f /root/result")
        provision(*on_kept, "scp", f"{first}:result", ".")
        assert Path("result").read_text() == "converged"
        provision(*on_kept, "scp", "broken", f"{first}:/root/result")
        assert "web" in provision(*verify, expect=2)
        assert json.loads(Path("report.json").read_text())["failed"] == 1

        subprocess.run(["docker", "kill", f"{name}_web"], check=True)
        assert "cannot run commands on platform web" in provision(*verify, expect=1)
    finally:
        provision(*on_kept, "down", "--yes")
