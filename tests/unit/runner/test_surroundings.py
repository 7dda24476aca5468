"""A task sees what a new login would see, and a command can clean up after Ctrl-C."""

import json
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.unit.agent.test_agent_loop import has_ended
from tests.waiting import eventually

PYTHON = Path(sys.executable).resolve()
# The agent keeps its code in the home of the account, whatever HOME says.
WRAPPER = """#!{python}
import os, sys
home = os.environ["HOME"]
prefix = f"import pwd;e=pwd.getpwuid(0);pwd.getpwuid=lambda _:type(e)((*e[:5],{{home!r}},e[6]));"
position = sys.argv.index("-c") + 1
sys.argv[position] = prefix + sys.argv[position]
python = os.path.realpath(home + "/current") + "/bin/python3"
os.execv(python, [python, *sys.argv[1:]])
"""


@pytest.fixture
def home(tmp_path):
    library = Path(os.__file__).parent
    for version in ("old", "new"):
        (tmp_path / version / "bin").mkdir(parents=True)
        (tmp_path / version / "lib").mkdir()
        shutil.copy(PYTHON, tmp_path / version / "bin" / "python3")
        (tmp_path / version / "lib" / library.name).symlink_to(library)
    (tmp_path / "current").symlink_to("old")
    (tmp_path / "wrapper.py").write_text(WRAPPER.format(python=PYTHON))
    script = f'#!/bin/sh\nexec "{PYTHON}" "$HOME/wrapper.py" "$@"\n'
    (tmp_path / "python").write_text(script)
    (tmp_path / "python").chmod(0o755)
    (tmp_path / "project").mkdir()
    return tmp_path


def start(home, tasks):
    play = {"hosts": "all", "gather_facts": False, "tasks": tasks}
    (home / "project" / "site.yml").write_text(json.dumps([play]))
    variables = json.dumps({"ansible_python_interpreter": str(home / "python")})
    arguments = ["project/site.yml", "-i", "one,", "-c", "local", "-e", variables]
    environment = {name: text for name, text in os.environ.items() if not name.startswith("LC_")}
    return subprocess.Popen(
        ["env", "--default-signal=INT", sys.executable, "-m", "provision", "play", *arguments],
        cwd=home,
        env=environment | {"HOME": str(home)},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def play(home, tasks):
    with start(home, tasks) as process:
        output, _ = process.communicate()
    assert process.returncode == 0, output


def test_only_a_change_of_its_surroundings_replaces_the_agent(home):
    changes = {
        "nothing": "touch ~/other",
        "code": "rm -r ~/.cache/provision",
        "python": "cd; ln -sfn new current; mv old removed",
        "profile": "echo >> ~/.bashrc",
        "folder": "mv ~/project ~/moved; mkdir ~/project; touch ~/project/marker",
    }
    tasks = [{"shell": "echo $PPID > ~/first"}]
    for name, change in changes.items():
        tasks += [{"shell": change}, {"shell": f"echo $PPID > ~/after-{name}"}]
    tasks += [
        {"command": "test -e marker"},
        {"shell": "rm -r ~/project"},
        {"lineinfile": {"path": "~/last", "line": "imported late", "create": True}},
    ]
    play(home, tasks)
    first, unchanged, *others = (
        (home / name).read_text() for name in ("first", *(f"after-{name}" for name in changes))
    )
    assert first == unchanged
    assert len({first, *others}) == len(changes)
    assert (home / "last").read_text() == "imported late\n"


def test_a_task_chooses_the_locale_of_its_command(home):
    show = 'echo "${LC_ALL-unset} $(locale | grep LC_COLLATE | tr -d \'"\')" >> ~/locales'
    environments = [{"OTHER": "1"}, {"LANG": "POSIX"}, {"LC_COLLATE": "POSIX"}, {"LC_ALL": "POSIX"}]
    tasks = [{"shell": show, "environment": environment} for environment in environments]
    play(home, [{"shell": f"LANG=POSIX; {show}"}, *tasks])
    assert (home / "locales").read_text().splitlines() == [
        "unset LC_COLLATE=POSIX",
        "unset LC_COLLATE=C.UTF-8",
        "unset LC_COLLATE=POSIX",
        "unset LC_COLLATE=POSIX",
        "POSIX LC_COLLATE=POSIX",
    ]


def test_after_ctrl_c_a_command_cleans_up_and_one_that_stays_is_killed(home):
    script = """
    (trap '' TERM; exec sleep 300) & echo $! > ~/stubborn
    trap 'rm ~/lock; exit' TERM; touch ~/lock; sleep 300 & wait
    """
    with start(home, [{"shell": script}, {"shell": "touch ~/later"}]) as process:
        eventually((home / "lock").exists, timeout=60)
        process.send_signal(signal.SIGINT)
        process.communicate()
    eventually(lambda: not (home / "lock").exists(), timeout=30)
    status = Path(f"/proc/{(home / 'stubborn').read_text().strip()}/cmdline")

    def is_gone():
        try:
            return not status.read_text()
        except OSError:
            return True

    eventually(is_gone, timeout=30)
    assert not (home / "later").exists()


def test_a_command_runs_to_its_end_after_the_connection_is_lost(home):
    script = """
    echo $PPID > ~/agent; mv ~/agent ~/started
    until [ -e ~/lost ]; do sleep 0.05; done; sleep 2; seq 100000; touch ~/finished
    """
    with start(home, [{"shell": script}, {"shell": "touch ~/later"}]) as process:
        eventually((home / "started").exists, timeout=60)
        process.kill()
    (home / "lost").touch()
    eventually((home / "finished").exists, timeout=30)
    assert has_ended(int((home / "started").read_text()))
    assert not (home / "later").exists()
