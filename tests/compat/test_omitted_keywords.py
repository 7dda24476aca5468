"""Check that ansible-core reads `omit` as tests/unit/runner/task/test_omit.py expects.

Both run the same generated plays. `test_surface.py` checks that no keyword is missing.
"""

import json
import os
import subprocess

import pytest

from tests import omitted_keywords
from tests.compat import ansible_venv
from tests.omitted_keywords import INHERITED, LAYOUTS, OMIT, generate, inherits, layouts_of

pytestmark = pytest.mark.long

PROBE = """
import json
from pathlib import Path
from ansible.plugins.action import ActionBase

class ActionModule(ActionBase):
    _requires_connection = False
    _supports_async = True

    def run(self, tmp=None, task_vars=None):
        task = self._task
        values = {name: getattr(task, name) for name in task.fattributes}
        values["async"] = task.async_val
        values |= {name: getattr(task.loop_control, name) for name in task.loop_control.fattributes}
        values["delegates"] = list(task_vars.get("ansible_delegated_vars", ()))
        Path(task.args["file"]).write_text(json.dumps(values, default=str))
        return {}
"""
REFUSED = ("any_errors_fatal", "run_once", "throttle")
"""ansible-core ends the run if one of these is `omit`. provision inherits them like the others."""


@pytest.fixture
def ansible(tmp_path):
    """Return a function that runs generated plays, and returns the process."""

    def run(generated, *options):
        files = {"site.yml": [play for play, _ in generated]}
        for _, own_files in generated:
            files |= own_files
        texts = {name: json.dumps(content) for name, content in files.items()}
        texts |= {"action_plugins/probe.py": PROBE, "hosts": "c\n[web]\na\n"}
        for name, text in texts.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(text)
        program = ansible_venv.program("ansible-playbook", newest=True)
        return subprocess.run(
            [program, "-i", "hosts", "site.yml", *options],
            cwd=tmp_path,
            env=os.environ | {"LC_ALL": "C.UTF-8", "ANSIBLE_HOME": str(tmp_path / "home")},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
        )

    return run


def probe(file):
    return {"probe": {"file": str(file)}}


def differences(omitted, unwritten, names):
    omitted, unwritten = (json.loads(file.read_text()) for file in (omitted, unwritten))
    return {name: omitted[name] for name in names if omitted[name] != unwritten[name]}


def around_probe(layout, file, *, omits):
    """Return a play that sets all keywords at its first place, and may omit them inside."""
    names = [name for name in INHERITED if name not in REFUSED and layout in layouts_of(name)]
    outer = {name: INHERITED[name] for name in names}
    inner = dict.fromkeys(names, OMIT) if omits else {}
    return generate(file.name, layout, outer, inner, probe(file))


def is_accepted(layout):
    """Return whether `omit` is only in the task itself, or in `apply`."""
    return layout[1] in ("task", "handler", "include_tasks", "include_role")


def test_a_task_inherits_from_the_next_level(ansible, tmp_path):
    files = {
        layout: (tmp_path / f"omitted{number}", tmp_path / f"unwritten{number}")
        for number, layout in enumerate(filter(is_accepted, LAYOUTS))
    }
    generated = []
    for layout, (omitted, unwritten) in files.items():
        generated.append(around_probe(layout, omitted, omits=True))
        generated.append(around_probe(layout, unwritten, omits=False))
    process = ansible(generated)
    assert process.returncode == 0, process.stdout + process.stderr
    for layout, pair in files.items():
        is_delegated = layout in layouts_of("delegate_to")
        loses_delegate = is_delegated and not inherits("delegate_to", layout)
        expected = {"delegate_to": None, "delegates": []} if loses_delegate else {}
        assert differences(*pair, [*INHERITED, "delegates"]) == expected, layout


def test_ansible_refuses_omit_around_a_task(ansible, tmp_path):
    """It inherits the template itself, and cannot convert that. provision goes on outward."""
    layouts = [layout for layout in LAYOUTS if not is_accepted(layout)]
    generated = []
    for number, layout in enumerate(layouts):
        outer, inner = {"port": 2222}, {"port": OMIT}
        task = probe(tmp_path / "x") | {"ignore_errors": True}
        generated.append(generate(f"x{number}", layout, outer, inner, task))
    process = ansible(generated)
    assert process.stdout.count("...ignoring") == len(layouts), process.stdout + process.stderr
    assert not (tmp_path / "x").exists()


def test_a_task_gets_the_defaults(ansible, tmp_path):
    of_loops = [name for name in omitted_keywords.OF_LOOPS if name != "label"]
    of_task = [name for name in (*INHERITED, *omitted_keywords.OF_TASKS) if name not in REFUSED]
    files = (tmp_path / "omitted", tmp_path / "unwritten")
    omitted = dict.fromkeys(of_task, OMIT) | {"loop_control": dict.fromkeys(of_loops, OMIT)}
    process = ansible(
        [
            generate("x", ("task",), keywords, {}, probe(file) | {"loop": [1]})
            for keywords, file in zip((omitted, {}), files, strict=True)
        ],
        *("--check", "--diff", "--user=cli", "--become", "--become-user=cli"),
    )
    assert process.returncode == 0, process.stdout + process.stderr
    names = {*of_task, *of_loops} - {"args", "name"}
    assert differences(*files, names) == {}


def test_a_play_gets_the_defaults(ansible, tmp_path):
    names = set(omitted_keywords.OF_PLAYS) - {"vars_files"}  # Ansible refuses that.
    play, files = generate(
        "x", ("play", "task"), dict.fromkeys(names, OMIT), {}, probe(tmp_path / "x")
    )
    play["module_defaults"] = {"gather_facts": {"gather_subset": ["!all", "!min"]}}
    interpreter = json.dumps({"ansible_python_interpreter": "{{ ansible_playbook_python }}"})
    process = ansible([(play, files)], "-c", "local", "-e", interpreter)
    assert process.returncode == 0, process.stdout + process.stderr
    assert "PLAY [web]" in process.stdout
    assert "TASK [Gathering Facts]" in process.stdout


@pytest.mark.parametrize("keyword", REFUSED)
def test_ansible_refuses_omit_in_keywords_of_the_strategy(ansible, tmp_path, keyword):
    process = ansible([generate("x", ("task",), {keyword: OMIT}, {}, probe(tmp_path / "x"))])
    assert process.returncode != 0
    assert "Omit" in process.stdout + process.stderr
