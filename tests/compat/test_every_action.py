"""Run each action plugin of ansible-core, ansible.posix and community.general with both tools.

The list comes from the installed packages. A new plugin fails a test until it has a task below,
because an action that nobody has read could change this machine.
"""

import json
from pathlib import Path

import pytest
import yaml

from tests.compat.plugin_runs import TOOLS, Runner

CHECK = {"check_mode": True}
TASKS = {
    "ansible.builtin.add_host": ({"name": "added"}, {}),
    "ansible.builtin.assemble": ({"src": "parts", "dest": "out/whole", "remote_src": False}, {}),
    "ansible.builtin.assert": ({"that": "color == 'blue'"}, {}),
    "ansible.builtin.async_status": ({"jid": "absent"}, {}),
    "ansible.builtin.command": ({"cmd": "echo word"}, {}),
    "ansible.builtin.copy": ({"src": "parts/a", "dest": "out/copied"}, {}),
    "ansible.builtin.debug": ({"msg": "{{ color }}"}, {}),
    "ansible.builtin.dnf": ({"name": "bash", "use_backend": "absent"}, CHECK),
    "ansible.builtin.fail": ({"msg": "on purpose"}, {}),
    "ansible.builtin.fetch": ({"src": "parts/a", "dest": "out/fetched", "flat": True}, {}),
    "ansible.builtin.gather_facts": ({"gather_subset": ["!all", "!min"]}, {}),
    "ansible.builtin.group_by": ({"key": "grouped"}, {}),
    "ansible.builtin.include_vars": ({"file": "settings.yml"}, {}),
    "ansible.builtin.package": ({"name": "bash", "use": "manager"}, CHECK),
    "ansible.builtin.pause": ({"seconds": 1}, {}),
    "ansible.builtin.raw": ({"_raw_params": "echo word"}, {}),
    "ansible.builtin.reboot": ({"reboot_command": "/bin/true", "reboot_timeout": 1}, CHECK),
    "ansible.builtin.script": ({"cmd": "bin/greet"}, {}),
    "ansible.builtin.service": ({"name": "absent", "state": "started", "use": "service"}, CHECK),
    "ansible.builtin.set_fact": ({"shape": "round"}, {}),
    "ansible.builtin.set_stats": ({"data": {"count": 1}}, {}),
    "ansible.builtin.shell": ({"cmd": "echo word | cat"}, {}),
    "ansible.builtin.template": ({"src": "color.j2", "dest": "out/rendered"}, {}),
    "ansible.builtin.unarchive": ({"src": "parts.tar", "dest": "{{ playbook_dir }}/out"}, {}),
    "ansible.builtin.uri": ({"url": "file://{{ playbook_dir }}/parts/a", "timeout": 1}, CHECK),
    "ansible.builtin.validate_argument_spec": ({"argument_spec": {"color": {"type": "str"}}}, {}),
    "ansible.builtin.wait_for_connection": ({"timeout": 30}, {}),
    "ansible.posix.patch": ({"src": "change.patch", "dest": "{{ playbook_dir }}/out/patched"}, {}),
    "ansible.posix.synchronize": ({"src": "parts/", "dest": "{{ playbook_dir }}/out/synced"}, {}),
    "community.general.iptables_state": ({"state": "saved", "path": "out/rules"}, CHECK),
    "community.general.shutdown": ({"search_paths": "{{ playbook_dir }}/bin"}, CHECK),
}
"""The arguments and keywords of each plugin's task. None changes anything outside the project."""
UNNAMED = {"ansible.builtin.normal"}
"""No task can name it: it runs the modules that have no action plugin."""

FORWARDING_ACTION = """
from ansible.plugins.action import ActionBase

class ActionModule(ActionBase):
    def run(self, tmp=None, task_vars=None):
        task = self._task.copy()
        task.action, task.args = self._task.args["name"], dict(self._task.args["arguments"])
        return self._shared_loader_obj.action_loader.get(
            task.action,
            task=task,
            connection=self._connection,
            play_context=self._play_context,
            loader=self._loader,
            templar=self._templar,
            shared_loader_obj=self._shared_loader_obj,
        ).run(task_vars=task_vars)
"""
"""Collections call ansible-core's plugins in this way, which bypasses provision's own actions."""

FILES = {
    "action_plugins/forward.py": FORWARDING_ACTION,
    "bin/greet": "#!/bin/sh\necho word\n",
    "bin/shutdown": "#!/bin/sh\n",
    **{f"bin/iptables{end}": "#!/bin/sh\n" for end in ("", "-restore")},
    "bin/iptables-save": "#!/bin/sh\nprintf '*filter\\n:INPUT ACCEPT [0:0]\\nCOMMIT\\n'\n",
    "change.patch": "--- a\n+++ b\n@@ -1 +1 @@\n-old\n+new\n",
    "color.j2": "{{ color }}\n",
    "library/manager": "#!/bin/sh\n# WANT_JSON\necho '{\"changed\": true}'\n",
    "out/patched": "old\n",
    "parts/a": "first\n",
    "parts/b": "second\n",
}


def playbook(forwarded: bool) -> str:
    tasks = [{"command": "tar cf parts.tar parts"}]
    for name, (arguments, keywords) in TASKS.items():
        action = {"forward": {"name": name, "arguments": arguments}} if forwarded else {}
        action = action or {name: arguments.get("_raw_params", arguments)}
        tasks.append({"name": name, **action, **keywords, "register": "r", "ignore_errors": True})
        record = {"content": "{{ r | to_json }}", "dest": f"results/{name}"}
        tasks.append({"copy": record})
    environment = {"PATH": "{{ playbook_dir }}/bin:/usr/bin:/bin"}
    play = {"hosts": "one", "gather_facts": False, "environment": environment, "tasks": tasks}
    return yaml.safe_dump([play], sort_keys=False)


def outcomes(project: Path) -> dict[str, object]:
    """Return the status of each task, and the files that they have written."""
    summary: dict[str, object] = {}
    for name in TASKS:
        result = json.loads((project / "results" / name).read_text())
        assert "Traceback" not in str(result), (name, result)
        states = [key for key in ("changed", "failed", "skipped") if result.get(key)]
        summary[name] = states, "word" in result.get("stdout", "")
    files = (file for file in (project / "out").rglob("*") if file.is_file())
    return summary | {str(file.relative_to(project)): file.read_text() for file in files}


def test_each_installed_action_plugin_has_a_task(runner: Runner) -> None:
    assert runner.plugins("action").keys() == TASKS.keys() | UNNAMED


@pytest.mark.long
@pytest.mark.parametrize("forwarded", [False, True], ids=["by name", "through another plugin"])
def test_each_action_plugin_has_the_same_outcome(runner: Runner, forwarded: bool) -> None:
    files = FILES | {"actions.yml": playbook(forwarded), "results/.keep": ""}
    results = {}
    for tool in TOOLS:
        result = runner.run(tool, "actions.yml", files=files)
        assert result.returncode == 0, result.stdout + result.stderr
        assert "LocatedStr" not in result.stderr
        results[tool] = outcomes(runner.project)
    assert results["provision"] == results["ansible"], result.stdout


BACKGROUND_ACTION = """
from ansible.plugins.action import ActionBase

class ActionModule(ActionBase):
    _supports_async = True

    def run(self, tmp=None, task_vars=None):
        super().run(tmp, task_vars)
        return self._execute_module(
            "ansible.legacy.command",
            {"argv": ["sh", "-c", self._task.args["script"]]},
            task_vars=task_vars,
            wrap_async=bool(self._task.async_val),
        )
"""
BACKGROUND_PLAY = """
- hosts: one
  gather_facts: false
  vars: {ansible_async_dir: "{{ playbook_dir }}/jobs"}
  tasks:
    - job: {script: "until [ -e {{ playbook_dir }}/go ]; do sleep 0.1; done; echo word"}
      async: 300
      poll: 0
      register: started
    - copy: {content: "", dest: "{{ playbook_dir }}/go"}
    - async_status: {jid: "{{ started.ansible_job_id }}"}
      register: ended
      until: ended.finished
      retries: 200
      delay: 1
    - assert: {that: ["not started.finished", "ended.stdout_lines == ['word']"]}
"""


@pytest.mark.parametrize("tool", ["provision", pytest.param("ansible", marks=pytest.mark.long)])
def test_an_action_plugin_starts_a_background_job(runner: Runner, tool: str) -> None:
    files = {"action_plugins/job.py": BACKGROUND_ACTION, "job.yml": BACKGROUND_PLAY}
    result = runner.run(tool, "job.yml", files=files)
    assert result.returncode == 0, result.stdout + result.stderr
    assert any((runner.project / "jobs").iterdir())
