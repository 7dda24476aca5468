"""With PROVISION_HIDE_VAULT_DIFFS, no output or report has a diff with a value from a vault."""

import json
import os
import textwrap

import pytest

from provision.inventory.vault import Vault
from provision.runner.vault_diffs import NOTICE
from tests import forked

TASKS = [
    {"copy": {"dest": "inline", "content": "user=shop\npassword={{ inline }}\n"}},
    {"copy": {"dest": "{{ item }}", "content": "password={{ database.key }}\n"}, "loop": ["file"]},
    {"copy": {"dest": "whole", "src": "encrypted"}},
    {"copy": {"dest": "plain", "content": "greeting=hello\n"}},
]


@pytest.mark.parametrize("hides", [True, False])
def test_neither_the_new_nor_the_old_secret_is_shown(tmp_path, hides):
    vault = Vault({"default": "words"})
    inline = textwrap.indent(vault.encrypt("hidden-1"), "  ")
    play = {"hosts": "all", "gather_facts": False, "vars_files": ["a.yml", "b.yml"], "tasks": TASKS}
    files = {
        "password": "words",
        "a.yml": f"inline: !vault |\n{inline}",
        "b.yml": vault.encrypt("database: {key: hidden-2}"),
        "encrypted": vault.encrypt("first line\nhidden-3\n"),
        "inline": "password=hidden-old\n",
        "site.yml": json.dumps([play]),
    }
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    command = "play site.yml -i one, -c local --check --diff -v --vault-password-file password"
    reports = ["--html", "report.html", "--json", "report.json", "--junit", "report.xml"]
    environment = os.environ | {"PROVISION_HIDE_VAULT_DIFFS": str(int(hides))}
    result = forked.run([*command.split(), *reports], cwd=tmp_path, env=environment, timeout=120)
    assert result.returncode == 0, result.stdout + result.stderr
    assert "+greeting=hello" in result.stdout
    shown = result.stdout + "".join(path.read_text() for path in tmp_path.glob("report.*"))
    assert ("hidden-" in shown) != hides
    assert (NOTICE in result.stdout) == hides
