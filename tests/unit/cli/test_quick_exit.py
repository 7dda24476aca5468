"""The installed program skips Python's teardown, but only after everything else has finished."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

PROGRAM = """
import atexit, os, sys, threading, time, types
import provision.cli

class Teardown:
    def __del__(self, mkdir=os.mkdir):
        mkdir("torn down")

sys.teardown = Teardown()
sys.modules["plugin"] = plugin = types.ModuleType("plugin")
{before}
main = provision.cli.main

def main_with_leftovers():
    atexit.register(print, "handler", end="")
    threading.Thread(target=lambda: (time.sleep(0.05), os.mkdir("thread"))).start()
    {during}
    main()

provision.cli.main = main_with_leftovers
provision.cli.{entry}()
"""


def run(folder: Path, *arguments: str, before="", during="", entry="program", **variables):
    code = PROGRAM.format(before=before, during=during, entry=entry)
    return subprocess.run(
        [sys.executable, "-c", code, *arguments],
        cwd=folder,
        env=os.environ | variables,
        capture_output=True,
        text=True,
    )


def test_reports_output_and_temporary_files_are_finished_first(tmp_path: Path) -> None:
    (tmp_path / "temporary").mkdir()
    tasks = [{"ping": {}}, {"fail": {"msg": "##[last]"}}]
    play = {"hosts": "localhost", "gather_facts": False, "tasks": tasks}
    (tmp_path / "site.yml").write_text(json.dumps([play]))
    options = ("-i", "localhost,", "-c", "local", "--junit", "junit.xml", "--json", "events")
    variables = {"GITHUB_ACTIONS": "true", "TMPDIR": str(tmp_path / "temporary")}
    result = run(tmp_path, "play", "site.yml", *options, **variables)
    assert result.returncode == 2, result.stderr
    assert not (tmp_path / "torn down").exists()
    assert "u005blast" in result.stdout
    assert "failed=1" in result.stdout
    assert result.stdout.endswith("handler")
    assert (tmp_path / "thread").exists()
    assert (tmp_path / "junit.xml").read_text().strip().endswith("</testsuites>")
    assert json.loads((tmp_path / "events").read_text().splitlines()[-1])["exit_code"] == 2
    assert not any((tmp_path / "temporary").iterdir())


@pytest.mark.parametrize(
    "reason",
    [
        {"entry": "main"},
        {"before": "atexit.register(int)"},
        {"during": "plugin.log = open('log', 'w')"},
        {"during": "sys.modules['ansible.plugins.filter.own'] = plugin"},
    ],
    ids=["another program", "an earlier handler", "an open file", "a plugin"],
)
def test_python_exits_as_usual_if_something_may_need_that(tmp_path: Path, reason) -> None:
    assert run(tmp_path, "--version", **reason).returncode == 0
    assert (tmp_path / "torn down").exists()
