"""Each way to fail meets each way to handle a failure, as under the newest ansible-core.

The actions with a wrong argument come from ansible-core's own list of modules.
"""

import json
import os
import re
import subprocess

import pytest

from tests.compat import ansible_venv
from tests.compat.side_by_side import TOOLS, play, write

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]

UNDEFINED = "{{ undefined_name }}"
MISSING = "{{ playbook_dir }}/missing"
FAILURES = {
    "exit_status": {"command": "false"},
    "missing_program": {"command": MISSING},
    "module_fails": {"file": {"path": MISSING, "state": "file"}},
    "wrong_choice": {"file": {"path": MISSING, "state": "folder"}},
    "wrong_type": {"stat": {"path": "/", "follow": "perhaps"}},
    "missing_argument": {"stat": None},
    "exclusive_arguments": {"copy": {"src": "site.yml", "content": "x", "dest": MISSING}},
    "fail": {"fail": None},
    "assertion": {"assert": {"that": "false"}},
    "undefined_in_assertion": {"assert": {"that": "undefined_name"}},
    "undefined_argument": {"stat": {"path": UNDEFINED}},
    "failing_filter": {"stat": {"path": "{{ 1 / 0 }}"}},
    "failing_lookup": {"stat": {"path": "{{ lookup('file', 'missing') }}"}},
    "arguments_are_no_mapping": {"stat": None, "args": "{{ [1] }}"},
    "undefined_in_when": {"ping": None, "when": "undefined_name"},
    "undefined_in_changed_when": {"ping": None, "changed_when": "undefined_name"},
    "undefined_in_environment": {"ping": None, "environment": {"A": UNDEFINED}},
    "undefined_in_keyword": {"ping": None, "check_mode": UNDEFINED},
    "undefined_delegate": {"ping": None, "delegate_to": UNDEFINED},
    "undefined_in_template": {"template": {"src": "undefined.j2", "dest": MISSING}},
    "broken_template": {"template": {"src": "broken.j2", "dest": MISSING}},
    "missing_template": {"template": {"src": "missing", "dest": MISSING}},
    "template_without_source": {"template": {"dest": MISSING}},
    "template_with_state": {"template": {"src": "broken.j2", "dest": MISSING, "state": "file"}},
    "archive_without_destination": {"unarchive": {"src": "site.yml"}},
    "fragments_without_source": {"assemble": {"dest": MISSING}},
    "missing_source": {"copy": {"src": "missing", "dest": MISSING}},
    "missing_script": {"script": "missing"},
    "missing_archive": {"unarchive": {"src": "missing", "dest": "{{ playbook_dir }}"}},
    "missing_fetch": {"fetch": {"src": MISSING, "dest": "fetched"}},
    "missing_variables": {"include_vars": "missing.yml"},
    "invalid_variable_name": {"set_fact": {"1-a": 1}},
    "module_crashes": {"ping": {"data": "crash"}},
    "timeout": {"command": "sleep 3", "timeout": 1},
    "async_failure": {"command": "false", "async": 10, "poll": 1},
    "async_unsupported": {"copy": {"content": "x", "dest": MISSING}, "async": 10, "poll": 1},
    "missing_interpreter": {"ping": None, "vars": {"ansible_python_interpreter": MISSING}},
    "missing_connection": {"ping": None, "vars": {"ansible_connection": "missing"}},
    "missing_become_method": {"ping": None, "become": True, "become_method": "missing"},
    "missing_become_user": {"ping": None, "become": True, "become_user": "missing-user"},
}
HANDLINGS = {
    "nothing": {},
    "failed_when": {"failed_when": False},
    "ignore_errors": {"ignore_errors": True},
    "until": {"until": "true", "retries": 1, "delay": 0},
    "retries": {"retries": 1, "delay": 0},
    "loop": {"loop": [1, 2], "ignore_errors": True},
    "loop_with_failed_when": {"loop": [1, 2], "failed_when": False},
}
RECORD = {
    "seen": {
        "failed": "{{ result is defined and result is failed }}",
        "attempts": "{{ result.attempts | default(0) }}",
        "items": "{{ result.results | default([]) | length }}",
    }
}
NOT_RUN = {
    *("import_playbook", "import_role", "import_tasks", "include_role", "include_tasks", "meta"),
    # These accept any argument, or would act before they refuse one.
    *("add_host", "set_fact", "reboot", "pause", "wait_for_connection", "fetch", "raw"),
}


def outcomes(folder, tool, tasks, options):
    """Run each task on a host of its own, in a block with `rescue`. Return what became of it."""
    plays = []
    for host, task in tasks.items():
        block = {
            "block": [task | {"register": "result"}],
            "rescue": [{"set_fact": {"is_rescued": True}}],
            "always": [{"set_fact": RECORD}],
        }
        plays.append({"hosts": host, "gather_facts": False, "tasks": [block]})
    content = "{% for host in groups.all %}{{ hostvars[host].seen | to_json }}\n{% endfor %}"
    task = {"copy": {"content": content, "dest": "{{ playbook_dir }}/report"}, "check_mode": False}
    plays.append({"hosts": "localhost", "gather_facts": False, "tasks": [task]})
    variables = "[all:vars]\nansible_connection=local\nansible_python_interpreter=/usr/bin/python3"
    files = {"templates/undefined.j2": UNDEFINED, "templates/broken.j2": "{% if %}"}
    write(folder, files | {"hosts": "\n".join([*tasks, variables]), "site.yml": plays})
    process = play(tool, folder, *options, has_ansible=True)
    assert process.returncode == 0, process.stdout
    recaps = dict(re.findall(r"(?m)^(\w+) +: (ok=.*?) *$", process.stdout))
    lines = (folder / "report").read_text().splitlines()
    return {
        host: json.loads(line) | {"recap": " ".join(recaps[host].split())}
        for host, line in zip(tasks, lines, strict=True)
    }


def differences(folder, tasks, *options):
    expected, actual = (outcomes(folder / tool, tool, tasks, options) for tool in TOOLS)
    return {
        host: (expected[host], actual[host]) for host in tasks if expected[host] != actual[host]
    }


@pytest.mark.parametrize("handling", HANDLINGS)
def test_each_failure_is_handled_as_under_ansible(tmp_path, handling):
    tasks = {name: task | HANDLINGS[handling] for name, task in FAILURES.items()}
    assert differences(tmp_path, tasks) == {}


def test_failed_when_decides_about_an_unknown_argument_where_it_does_under_ansible(tmp_path):
    command = [ansible_venv.program("ansible-doc", newest=True), "-l", "--json", "ansible.builtin"]
    environment = os.environ | {"LC_ALL": "C.UTF-8"}
    listing = subprocess.check_output(command, env=environment, stdin=subprocess.DEVNULL)
    modules = {name.rpartition(".")[2] for name in json.loads(listing)} - NOT_RUN
    tasks = {name: {name: {"unknown": 1}, "failed_when": False} for name in sorted(modules)}
    for name in ("assemble", "copy", "template", "unarchive"):
        source = "templates" if name == "assemble" else "hosts"
        tasks[name][name] |= {"src": source, "dest": "{{ playbook_dir }}/templates"}
    tasks["uri"]["check_mode"] = False  # Check mode would skip it.
    # In check mode, Ansible predicts a change without asking the module of these actions.
    assert differences(tmp_path, tasks, "--check").keys() == {"copy", "template"}
