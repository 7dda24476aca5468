"""Invoke is loaded only when it is used, even if several threads use it at once."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROUTES = """
import sys
from concurrent.futures import ThreadPoolExecutor
from provision.transport import lazy_invoke
from provision.transport.route import route
from provision.transport.target import Target

lazy_invoke.defer()
sys.setswitchinterval(0.0001)
with ThreadPoolExecutor(8) as pool:
    routes = pool.map(route, [Target(name="web", ssh_config=sys.argv[1])] * 8)
print({hops[0].port for hops in routes}, "invoke.runners" in sys.modules)
"""


@pytest.mark.parametrize(("section", "is_loaded"), [("Host web", False), ("Match exec true", True)])
def test_without_ssh_only_match_exec_loads_invoke(
    tmp_path: Path, section: str, is_loaded: bool
) -> None:
    config = tmp_path / "config"
    config.write_text(f"{section}\n  Port 2222\n")
    (tmp_path / "bash").symlink_to(shutil.which("bash"))  # Invoke 3 looks for it in PATH.
    command = [sys.executable, "-c", ROUTES, str(config)]
    result = subprocess.run(
        command, input="", env={"PATH": str(tmp_path)}, capture_output=True, text=True
    )
    assert (result.stdout, result.stderr) == (f"{{2222}} {is_loaded}\n", "")


def test_raw_runs_on_many_hosts_at_once(tmp_path: Path) -> None:
    hosts = ",".join(f"host{number}" for number in range(8))
    playbook = tmp_path / "raw.yml"
    playbook.write_text("[{hosts: all, connection: local, gather_facts: no, tasks: [raw: id]}]")
    command = [sys.executable, "-m", "provision", "play", "-i", hosts, str(playbook)]
    result = subprocess.run(command, capture_output=True, text=True)
    assert result.stdout.count("ok=1") == 8, result.stdout + result.stderr
