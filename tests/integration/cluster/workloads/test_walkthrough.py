"""Follow docs/walkthrough.md on three servers: save its files, and run its commands."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from provision.machines.docker.engine import Engine
from provision.machines.docker.node_image import NodeImages
from tests.integration.cluster.existing.servers import existing_servers

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(1800)]

PAGE = (Path(__file__).parents[4] / "docs" / "walkthrough.md").read_text()


def checked(line):
    """Return a command that also compares what its comment promises."""
    command, _, promise = line.partition("  # ")
    if promise == "fails":
        return f"if {command} 2>error; then exit 1; fi; grep 'AttributeError.*send_reply' error"
    return f'test "$({command})" = "{promise}"' if promise else line


def test_every_command_does_what_the_page_says(tmp_path):
    for folder in ("shop", "servers"):
        (tmp_path / folder).mkdir()
    for name, text in re.findall(r"(?ms)^```\w+\n# (\S+)\n(.*?)^```", PAGE):
        (tmp_path / "shop" / name).write_text(text)
    lines = "".join(re.findall(r"(?ms)^```sh\n(.*?)^```", PAGE)).splitlines()
    script = "\n".join(map(checked, lines))
    variables = {
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        "PROVISION_DIR": str(tmp_path / "state"),
        "XDG_DATA_HOME": str(tmp_path / "data"),
        "BASE": NodeImages(Engine()).ensure(None, lambda machine, line: None),
        "no_proxy": f"shop.example.com,{os.environ.get('no_proxy', '')}",
    }
    with existing_servers(tmp_path / "servers", 3) as servers:
        for number, server in enumerate(servers, 11):
            script = script.replace(f"192.0.2.{number}", server.address)
        script = f"ssh-add {servers[0].node.key_file}\n{script}"
        result = subprocess.run(
            ["ssh-agent", "bash", "-exc", script],
            cwd=tmp_path / "shop",
            env=os.environ | variables,
            stdin=subprocess.DEVNULL,
        )
    assert result.returncode == 0
