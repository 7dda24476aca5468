"""Run callback and vars plugins through ansible-core, for behavior that no recorded case shows."""

import os
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from provision.inventory.vault import Vault
from provision.runner.actions.action_plugin import _temporary_folder

TASKS = """
    - debug: {var: warnings}
      vars: {warnings: 0}
    - name: Log in
      uri: {url: "http://127.0.0.1:1", url_username: name, url_password: hidden-1}
      failed_when: false
    - {command: "true", loop: [hidden-2], no_log: true}
    - {copy: {content: "{{ item }}", dest: copied}, loop: [new line]}
    - {fail: {}, ignore_errors: "{{ false }}"}
"""

VARS_PLUGIN = """
from ansible.plugins.vars import BaseVarsPlugin

class VarsModule(BaseVarsPlugin):
    def get_vars(self, loader, path, entities):
        print("asked for", entities[0].name)
        return loader.load_from_file(f"{path}/encrypted.yml", trusted_as_template=True)
"""


def test_callbacks_receive_failures_and_diffs_but_no_secrets(play, tmp_path: Path) -> None:
    settings = "[defaults]\ncallbacks_enabled = junit\nstdout_callback = minimal\n"
    (tmp_path / "ansible.cfg").write_text(settings)
    result = play(tmp_path, TASKS, "-i", "one,", "--diff", "--json", "events")
    assert result.returncode == 2, result.stdout + result.stderr
    assert "+new line" in result.stdout
    report = next(tmp_path.glob("*.xml")).read_text()
    assert 'errors="1"' in report
    assert "url_password=***" in report
    assert "hidden-" not in report + result.stdout + (tmp_path / "events").read_text()


def test_a_vars_plugin_reads_encrypted_templates_once_per_group(play, tmp_path: Path) -> None:
    (tmp_path / "vars_plugins").mkdir()
    (tmp_path / "vars_plugins" / "example.py").write_text(VARS_PLUGIN)
    (tmp_path / "password").write_text("words")
    encrypted = Vault({"default": "words"}).encrypt("total: '{{ 1 + 1 }}'")
    (tmp_path / "encrypted.yml").write_text(encrypted)
    options = ("-i", "one,two", "--forks", "1", "--vault-password-file", "password")
    result = play(tmp_path, "[assert: {that: total == 2}]", *options)
    assert result.returncode == 0, result.stdout + result.stderr
    assert result.stdout.count("asked for all") == 1


EVALUATING_FILTER = """
from ansible.template import Templar

class FilterModule:
    def filters(self):
        return {"evaluate": lambda text: Templar().evaluate_expression(text)}
"""

REVERSING_LOOKUP = """
from ansible.plugins.lookup import LookupBase

class LookupModule(LookupBase):
    accept_args_markers = True

    def run(self, terms, **options):
        return terms[::-1]
"""


def test_plugins_can_evaluate_text_of_the_user_but_not_of_a_node(play, tmp_path: Path) -> None:
    folder = tmp_path / "collections/ansible_collections/my/tools/plugins/filter"
    folder.mkdir(parents=True)
    (folder / "evaluate.py").write_text(EVALUATING_FILTER)
    tasks = """
    - {assert: {that: "sum | my.tools.evaluate == 5"}, vars: {sum: 2 + 3}}
    - {command: echo 2 + 3, register: echo}
    - debug: {msg: "{{ echo.stdout | my.tools.evaluate }}"}
    """
    result = play(tmp_path, tasks, "-i", "one,")
    assert "ok=2" in result.stdout and "untrusted" in result.stdout, result.stdout + result.stderr


def test_a_lookup_can_accept_undefined_terms(play, tmp_path: Path) -> None:
    (tmp_path / "lookup_plugins").mkdir()
    (tmp_path / "lookup_plugins" / "reverse.py").write_text(REVERSING_LOOKUP)
    tasks = """
    - assert: {that: "query('reverse', absent, 1) | map('default', 2) | list == [1, 2]"}
    """
    result = play(tmp_path, tasks, "-i", "one,")
    assert result.returncode == 0, result.stdout + result.stderr


def test_an_undefined_value_inside_a_term_fails_only_on_use(play, tmp_path: Path) -> None:
    (tmp_path / "lookup_plugins").mkdir()
    (tmp_path / "lookup_plugins" / "reverse.py").write_text(
        REVERSING_LOOKUP.replace("True", "False")
    )
    tasks = """
    - assert: {that: "lookup('reverse', {'a': [absent, 1]}).a[1] == 1"}
    - debug: {msg: "{{ lookup('reverse', {'a': [absent, 1]}) }}"}
    """
    result = play(tmp_path, tasks, "-i", "one,")
    assert "ok=1" in result.stdout and "'absent' is undefined" in result.stdout, result.stdout


STANDALONE_FILTERS = """
import sys

class FilterModule:
    def filters(self):
        return {"loaded": lambda name: name in sys.modules, "moved": lambda name: "old"}
"""


def test_ansible_is_imported_only_for_filters_that_need_it(play, tmp_path):
    collection = tmp_path / "collections/ansible_collections/my/tools"
    files = {
        "plugins/filter/plain.py": STANDALONE_FILTERS,
        "plugins/filter/relative.py": (
            "def word(value):\n    from ..module_utils.words import WORD\n    return WORD\n"
            "class FilterModule:\n    def filters(self):\n        return {'word': word}\n"
        ),
        "plugins/module_utils/words.py": "WORD = 'new'",
        "meta/runtime.yml": "plugin_routing: {filter: {moved: {redirect: my.tools.word}}}",
    }
    for name, text in files.items():
        (collection / name).parent.mkdir(parents=True, exist_ok=True)
        (collection / name).write_text(text)
    for condition in (
        "not 'ansible' | my.tools.loaded",
        "1 | my.tools.word == 'new'",
        "1 | my.tools.moved == 'new'",
    ):
        result = play(tmp_path, f'[assert: {{that: "{condition}"}}]', "-i", "one,")
        assert result.returncode == 0, result.stdout + result.stderr


LISTING_CALLBACK = """
from ansible.plugins.callback import CallbackBase

class CallbackModule(CallbackBase):
    def v2_playbook_on_start(self, playbook):
        (play,) = playbook.get_plays()
        self._display.display("will run: " + play.get_name())
        play.get_variable_manager().set_host_variable("one", "color", "blue")
"""


def test_a_callback_gets_the_plays_and_a_warning_if_it_changes_the_run(play, tmp_path):
    (tmp_path / "callback_plugins").mkdir()
    (tmp_path / "callback_plugins" / "listing.py").write_text(LISTING_CALLBACK)
    (tmp_path / "ansible.cfg").write_text(
        "[defaults]\ncallbacks_enabled = ansible.posix.profile_tasks"
    )
    result = play(tmp_path, "[{name: Greet, debug: {}}]", "-i", "one,")
    assert "will run: all" in result.stdout
    assert "Greet ---" in result.stdout
    (warning,) = [line for line in result.stderr.splitlines() if "callback plugin" in line]
    assert "provision does not give plugins 'VariableManager.set_host_variable'" in warning


REGISTERING_ACTION = """
from ansible.plugins.action import ActionBase

class ActionModule(ActionBase):
    def run(self, tmp=None, task_vars=None):
        self.register_host_variables({"color": "blue"})
        return {}
"""


def test_an_action_plugin_can_register_variables(play, tmp_path):
    (tmp_path / "action_plugins").mkdir()
    (tmp_path / "action_plugins" / "paint.py").write_text(REGISTERING_ACTION)
    result = play(tmp_path, "[paint: {}, assert: {that: color == 'blue'}]", "-i", "one,")
    assert result.returncode == 0, result.stdout + result.stderr


SLOW_FILTER = """
import time

time.sleep(1)

class FilterModule:
    def filters(self):
        return {"twice": lambda number: 2 * number}
"""

SLOW_ACTION = """
import time
from ansible.plugins.action import ActionBase
from ansible.plugins.loader import filter_loader

time.sleep(1)

class ActionModule(ActionBase):
    def run(self, tmp=None, task_vars=None):
        filter_loader.add_directory(self._task.args["filters"])
        time.sleep(float(task_vars["inventory_hostname"]))
        return {"number": filter_loader.get("twice").j2_function(2)}
"""


def test_no_host_gets_a_plugin_that_another_host_is_still_loading(play, tmp_path):
    """The name of a host is its delay in seconds."""
    for file, text in {
        "action_plugins/slow.py": SLOW_ACTION,
        "filters/a.py": SLOW_FILTER.replace("twice", "earlier").replace("sleep(1)", "sleep(0)"),
        "filters/b.py": SLOW_FILTER,
    }.items():
        (tmp_path / file).parent.mkdir(exist_ok=True)
        (tmp_path / file).write_text(text)
    tasks = "[{slow: {filters: filters}, register: slow}, assert: {that: slow.number == 4}]"
    result = play(tmp_path, tasks, "-i", "0.0,0.7")
    assert result.returncode == 0, result.stdout + result.stderr


def test_an_ansible_for_a_newer_python_is_named_and_the_run_goes_on(tmp_path: Path) -> None:
    core = tmp_path / "future/lib/python3.99/site-packages/ansible"
    (core / "module_utils").mkdir(parents=True)
    (core / "module_utils/basic.py").touch()
    (core / "release.py").write_text("__version__ = '2.22.0'")
    (core / "__init__.py").write_text("syntax of a later Python")
    (tmp_path / "future/bin").mkdir()
    (tmp_path / "future/bin/ansible-playbook").touch(mode=0o755)
    (tmp_path / "action_plugins").mkdir()
    (tmp_path / "action_plugins" / "own.py").write_text("from ansible.plugins.action import *")
    (tmp_path / "site.yml").write_text(
        "- hosts: all\n  gather_facts: false\n  tasks:\n"
        "  - assert: {that: \"{'a': 1} | community.general.json_query('a') == 1\"}\n"
        "  - {own: {}, ignore_errors: true}"
    )
    path = f"{tmp_path}/future/bin:/usr/bin:/bin"
    result = subprocess.run(
        [sys.executable, "-m", "provision", "play", "site.yml", "-i", "a,", "-c", "local"],
        cwd=tmp_path,
        env=os.environ | {"PATH": path, "ANSIBLE_CALLBACKS_ENABLED": "junit"},
        capture_output=True,
        text=True,
    )
    output = result.stdout + result.stderr
    assert result.returncode == 0, output
    assert output.count("cannot load plugins") == 1, output


def test_an_action_plugin_of_another_user_keeps_no_files_in_the_home_of_the_login(tmp_path, play):
    sudo = tmp_path / "sudo"
    sudo.write_text('#!/bin/sh\nuntil [ "$1" = -- ]; do shift; done; shift; exec "$@"\n')
    sudo.chmod(0o755)
    (tmp_path / "action_plugins").mkdir()
    (tmp_path / "action_plugins/scratch.py").write_text(
        "from ansible.plugins.action import ActionBase\n"
        "class ActionModule(ActionBase):\n"
        "    def run(self, tmp=None, task_vars=None):\n"
        "        return {'folder': self._make_tmp_path()}\n"
    )
    task = f"[{{scratch: {{}}, become: true, become_user: nobody, become_exe: {sudo}}}]"
    process = play(tmp_path, task, "-i", "web1,", "-v")
    assert '"folder": "/var/tmp/ansible-tmp-' in process.stdout, process.stdout + process.stderr


@pytest.mark.parametrize(
    ("configured", "user", "folder"),
    [
        (None, None, None),
        (None, "deploy", None),
        (None, "root", "~root/.ansible/tmp"),
        ("~deploy/tmp", "root", "~root/tmp"),
        ("/srv/tmp", "root", "/srv/tmp"),
        ("~/tmp", "nobody", "/var/tmp"),
    ],
)
def test_only_the_login_creates_the_folder_of_a_plugin_in_its_home(configured, user, folder):
    settings = SimpleNamespace(remote_user="deploy", become_user=user)
    assert _temporary_folder(configured, settings) == folder
