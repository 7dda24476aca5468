"""Modules that are forked from one process behave like processes of their own."""

import json
import os
import subprocess
import venv

import pytest

MODULE = """
import os, sys, time
from ansible.module_utils import basic
from ansible.module_utils.basic import AnsibleModule
module = AnsibleModule({"code": {"default": ""}})
result = {"server": os.getppid()}
exec(module.params["code"])
module.exit_json(**result)
"""
DIFF = "result.update(changed=True, diff={'before': '', 'after': 'to' + 'ken\\n'})"


@pytest.fixture
def play(installation, tmp_path):
    provision, variables = installation
    for name in ("library/probe.py", "library/other.py", "module_utils/own.py"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
    (tmp_path / "library/probe.py").write_text(MODULE)
    (tmp_path / "library/other.py").write_text(f"from ansible.module_utils import own{MODULE}")
    (tmp_path / "module_utils/own.py").write_text("WORD = 'own'")

    def run(tasks, *options):
        book = [{"hosts": "localhost", "gather_facts": False, "tasks": tasks}]
        (tmp_path / "site.yml").write_text(json.dumps(book))
        result = subprocess.run(
            [*provision, "play", "-i", "localhost,", "-c", "local", "site.yml", *options],
            cwd=tmp_path,
            env=os.environ | variables,
            capture_output=True,
            text=True,
        )
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout

    return run


def probe(code="", **keywords):
    return {"probe": {"code": code}, **keywords}


def test_no_state_passes_to_the_next_task_of_the_same_server(play, tmp_path):
    spoil = "f = open('open', 'w'); f.write('x'); basic.x = 1; os.environ['X'] = '1'; os.chdir('/')"
    clean = "assert not (hasattr(basic, 'x') or 'X' in os.environ or os.getcwd() == '/')"
    play(
        [
            probe(spoil, register="a"),
            probe("assert os.environ['X'] == '2'", environment={"X": "2"}),
            {"other": {"code": f"{clean}; assert own.WORD == 'own'"}, "register": "b"},
            {"assert": {"that": "a.server == b.server"}},
        ]
    )
    assert (tmp_path / "open").read_text() == "x"


def test_a_library_that_a_task_installs_is_found(play, tmp_path):
    environment = {"PYTHONPATH": str(tmp_path / "new")}
    play(
        [
            probe(environment=environment),
            {"shell": "mkdir new; echo > new/installed.py"},
            probe("import installed", environment=environment),
        ]
    )


def test_tasks_continue_after_a_timeout_a_crash_and_a_job(play, tmp_path):
    kill_server = "open('runs', 'a', 1).write('x\\n'); os.kill(os.getppid(), 9)"
    play(
        [
            probe("time.sleep(600)", timeout=1, ignore_errors=True, register="slow"),
            probe("os.kill(os.getpid(), 9)", ignore_errors=True, register="killed"),
            probe(kill_server, ignore_errors=True, register="orphan"),
            probe(),
            probe(**{"async": 60, "poll": 1, "vars": {"ansible_async_dir": str(tmp_path)}}),
            probe(),
            {"assert": {"that": ["slow is timedout", "killed.rc == -9", "orphan is failed"]}},
        ]
    )
    assert (tmp_path / "runs").read_text() == "x\n"


def test_a_diff_is_registered_but_shown_only_on_request(play, tmp_path):
    tasks = [probe(DIFF, register="r"), probe(DIFF, loop=[1]), {"assert": {"that": "'diff' in r"}}]
    assert "token" not in play(tasks, "-vvv", "--html", "run.html")
    assert "+token" not in (tmp_path / "run.html").read_text()
    assert "token" not in play([probe(DIFF, diff=False)], "--diff")
    assert "+token" in play([probe(DIFF, diff=True)])


def test_a_pth_file_counts_after_it_or_its_folder_has_changed(play, tmp_path):
    venv.create(tmp_path / "python", symlinks=True)
    [site] = tmp_path.glob("python/lib/*/site-packages")
    (site / "own.pth").write_text(f"{tmp_path}/first\n")
    tasks = [
        probe(),
        {"shell": "mkdir first second; touch first/one.py second/two.py"},
        probe("import one"),
        {"shell": f"echo \"$PWD/second\" >> '{site}/own.pth'"},
        probe("import two"),
    ]
    play(tasks, "-e", json.dumps({"ansible_python_interpreter": f"{tmp_path}/python/bin/python"}))


def test_temporary_files_are_in_remote_tmp_if_it_can_be_used(play, tmp_path):
    (tmp_path / "ansible.cfg").write_text(f"[defaults]\nremote_tmp = {tmp_path}/configured")
    play(
        [
            probe("assert '/configured/' in module.tmpdir"),
            probe(
                "assert '/a/b/' in module.tmpdir", vars={"ansible_remote_tmp": f"{tmp_path}/a/b"}
            ),
            probe("os.listdir(module.tmpdir)", vars={"ansible_remote_tmp": "/dev/null/a"}),
        ]
    )
    assert not (tmp_path / "a").exists()


@pytest.mark.long
def test_a_large_result_arrives(play):
    play(
        [probe("result['x'] = 'x' * 73_000_000", register="r", failed_when="r.x | length != 73e6")]
    )


def test_a_known_library_is_imported_once_until_a_task_edits_it(play, tmp_path):
    for name in ("pymysql", "unknown"):
        (tmp_path / "lib" / name).mkdir(parents=True)
        (tmp_path / "lib" / name / "__init__.py").write_text("WORD = 'old'")
    environment = {"PYTHONPATH": str(tmp_path / "lib"), "PYTHONDONTWRITEBYTECODE": "1"}
    kept = "assert 'pymysql' in sys.modules and 'unknown' not in sys.modules"
    play(
        [
            probe("import pymysql, unknown", environment=environment),
            probe(kept, environment=environment),
            {"shell": "echo \"WORD = 'new'\" > lib/pymysql/__init__.py"},
            probe("import pymysql; assert pymysql.WORD == 'new'", environment=environment),
        ]
    )


def test_a_deprecation_reads_no_source(play):
    code = "import inspect; inspect.getframeinfo = None; module.deprecate('old', version='9.0')"
    assert "old" in play([probe(code, register="a"), {"debug": {"var": "a.deprecations"}}])
