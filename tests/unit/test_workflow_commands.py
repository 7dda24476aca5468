"""Under GitHub Actions, only provision's own annotations are workflow commands."""

import json
import os
import shlex
import subprocess
import sys
import uuid
from pathlib import Path

import click
import pytest
from hypothesis import given
from hypothesis import strategies as st

from provision import workflow_commands
from provision.cli import app
from provision.cli.groups import DATA_COMMANDS
from provision.workflow_commands import Escaper
from tests import forked
from tests.github_runner import obeyed

TEXT = "a\n::add-mask::b\r \u00a0::STOP-COMMANDS::c\nd ##[error]e\n::debug::f"
PIECES = st.sampled_from(
    [":", "::", "#", "##[", "[", "]", "error", "add-mask", "echo", "\n", "\r", " ", "\u2003", "1"]
)
TEXTS = st.lists(PIECES | st.just("::debug::") | st.just("##[group]")).map("".join)


def escaped(*chunks: bytes) -> bytes:
    escaper = Escaper()
    return b"".join(map(escaper.feed, chunks)) + escaper.finish()


@given(TEXTS, st.integers(1, 8))
def test_no_command_survives_wherever_chunks_end(text: str, size: int) -> None:
    data = text.encode()
    chunks = [data[start : start + size] for start in range(0, len(data), size)]
    assert escaped(*chunks) == escaped(data)
    assert obeyed(escaped(data)) == []


@given(TEXTS)
def test_json_keeps_its_values(text: str) -> None:
    document = {text: [text, "\\" + text]}
    data = json.dumps(document, indent=2, ensure_ascii=False).encode()
    assert json.loads(escaped(data)) == document


def test_other_text_is_unchanged() -> None:
    data = b"::1 localhost\n::ffff:10.0.0.1\n::\nfe80::add\nstd::error::Error\n## [x]\n\xff\0#"
    assert escaped(data) == data


@pytest.fixture
def github(tmp_path: Path) -> dict[str, str]:
    """Return the environment of a job."""
    folders = dict.fromkeys(("GITHUB_WORKSPACE", "RUNNER_TEMP"), str(tmp_path))
    return {**os.environ, **folders, "GITHUB_ACTIONS": "true"}


def play(folder: Path, github: dict[str, str], *options: str, merge_output: bool = False):
    tasks = [
        {"name": TEXT, "debug": {"msg": TEXT}, "loop": [TEXT]},
        {"copy": {"content": TEXT, "dest": str(folder / "file")}, "diff": True},
        {"fail": {"msg": TEXT}, "ignore_errors": True},
        {"shell": f"cat {shlex.quote(str(folder))}/file | tee /dev/stderr; exit 1"},
    ]
    plays = [{"name": TEXT, "hosts": "all", "gather_facts": False, "tasks": tasks}]
    (folder / "site.yml").write_text(json.dumps(plays))
    arguments = ["play", "-i", "localhost,", "-c", "local", "site.yml", *options]
    return forked.run(arguments, cwd=folder, env=github, timeout=120, merge_output=merge_output)


@pytest.mark.parametrize("options", [(), ("-vvv",)], ids=str)
def test_only_the_annotation_of_a_playbook_is_a_command(tmp_path, github, options) -> None:
    result = play(tmp_path, github, *options, merge_output=bool(options))
    assert result.returncode == 2
    assert ": :add-mask::b" in result.stdout
    (annotation,) = obeyed(f"{result.stdout}\n{result.stderr}".encode())
    assert annotation.startswith("::error file=site.yml,line=1::localhost: ")


def test_the_json_of_a_playbook_keeps_its_values(tmp_path, github) -> None:
    result = play(tmp_path, github | {"ANSIBLE_STDOUT_CALLBACK": "json"})
    assert obeyed(result.stdout.encode()) == []
    task = json.loads(result.stdout)["plays"][0]["tasks"][2]
    assert task["hosts"]["localhost"]["msg"] == TEXT


def test_an_error_is_no_command(tmp_path, github) -> None:
    result = forked.run(["play", TEXT], cwd=tmp_path, env=github, timeout=120)
    assert ": :add-mask::b" in result.stderr
    (annotation,) = obeyed(result.stderr.encode())
    assert annotation.startswith("::error file=a%0A%3A%3Aadd-mask")


def run_step(github: dict[str, str], program: str, script: str) -> subprocess.CompletedProcess:
    """Run a script as the runner does. Its function `program` runs Python code, escaped."""
    folder = Path(github["RUNNER_TEMP"])
    (folder / "text").write_bytes(TEXT.encode())
    (folder / "program.py").write_text(
        "import os, subprocess, sys\nfrom provision import workflow_commands as commands\n"
        f"commands.start()\n{program}\ncommands.stop()\n"
    )
    file = folder / f"{uuid.uuid4()}.sh"
    file.write_text(f"program() {{ {shlex.quote(sys.executable)} program.py; }}\n{script}\n")
    return subprocess.run(["bash", "-e", file], cwd=folder, env=github, capture_output=True)


@pytest.mark.skipif(sys.platform != "linux", reason="finding the log needs /proc")
def test_data_is_escaped_only_in_the_log(tmp_path, github) -> None:
    program = "commands.pass_data(); subprocess.run('cat text; cat text >&2', shell=True)"
    script = """
        program; echo; (program); echo; program >&2
        program >file; program | cat >piped; printf %s "$(program)" >substituted
        program >both 2>&1
    """
    result = run_step(github, program, script)
    assert result.stdout == (escaped(TEXT.encode()) + b"\n") * 2
    assert result.stderr.count(b": :add-mask::b") == 7
    assert obeyed(result.stderr) == []
    for name in ("file", "piped", "substituted"):
        assert (tmp_path / name).read_bytes() == TEXT.encode()
    assert (tmp_path / "both").read_bytes() == TEXT.encode() * 2


def test_an_annotation_follows_earlier_output_on_its_own_line(github) -> None:
    program = "print('x' * 200_000, end=':'); commands.send('::error::own\\n'); print('::echo::on')"
    result = run_step(github, program, "program 2>&1")
    assert result.stdout == b"x" * 200_000 + b":\n::error::own\n: :echo::on\n"


def test_a_killed_command_leaves_later_commands_working(github) -> None:
    program = "print('::stop-commands::x', flush=True); os.kill(os.getpid(), 9)"
    result = run_step(github, program, "program || echo ::warning::later")
    assert obeyed(result.stdout + result.stderr) == ["::warning::later"]


def test_a_command_does_not_wait_for_a_program_that_outlives_it(github) -> None:
    program = "subprocess.Popen(['cat', 'fifo']); print('last')"
    result = run_step(github, program, "mkfifo fifo; program; : >fifo")
    assert result.stdout == b"last\n"


def test_a_command_ends_with_its_reader(github) -> None:
    result = run_step(github, "while True: print('line')", "set -o pipefail; program | head -n 1")
    assert result.stdout == b"line\n"
    assert result.returncode != 0


def test_closed_streams_are_no_error(github) -> None:
    result = run_step(github, "print('::echo::on')", "program <&- 2>&-")
    assert (result.returncode, result.stdout) == (0, b": :echo::on\n")


@pytest.mark.skipif(sys.platform != "linux", reason="needs /dev/full")
def test_a_full_disk_fails_the_command(github) -> None:
    result = run_step(github, "", f"{shlex.quote(sys.executable)} -m provision -V >/dev/full")
    assert result.returncode == 1
    assert b"free disk space" in result.stderr


@pytest.mark.parametrize("path", [*sorted(DATA_COMMANDS), "logs", "consul kv", "node ls", "run"])
def test_only_commands_with_exact_output_pass_data(path: str, monkeypatch) -> None:
    calls = []
    monkeypatch.setattr(workflow_commands, "pass_data", lambda: calls.append(path))
    command, context = app.cli, None
    for name in path.split():
        context = click.Context(command, context)
        context.params = {"node": None, "management": False}
        _, command, _ = command.resolve_command(context, [name])
    assert bool(calls) == (path not in ("node ls", "run"))
