"""The objects that plugins receive, and the errors of plugins that cannot work."""

import json

import pytest

from provision.inventory.vault import Vault
from tests.compat.plugin_runs import TOOLS, Runner

DESCRIBING_CALLBACK = """
import json
from ansible.plugins.callback import CallbackBase

def keywords(value):
    # Ansible sets these only for some objects, or only when the task runs.
    skipped = {"args", "connection", "delegate_to", "loop_control", "module_defaults", "order"}
    plain = lambda item: item.get_name() if hasattr(item, "_role_name") else type(item).__name__
    values = {name: getattr(value, name) for name in value.fattributes if name not in skipped}
    values["tags"] = sorted(values["tags"])
    for name in ("changed_when", "notify"):
        if isinstance(values.get(name), (bool, str)):
            values[name] = [values[name]]
    return json.loads(json.dumps({k: v for k, v in values.items() if v}, default=plain))

class CallbackModule(CallbackBase):
    CALLBACK_VERSION = 2.0

    def write(self, **record):
        with open("records", "a") as file:
            print(json.dumps(record), file=file)

    def v2_playbook_on_start(self, playbook):
        self.write(plays=[(play.get_name(), play.get_path()) for play in playbook.get_plays()])

    def v2_playbook_on_play_start(self, play):
        self.play, manager = play, play.get_variable_manager()
        variables = manager.get_vars(play=play)
        self.write(
            play=keywords(play),
            variables={name: variables.get(name) for name in NAMES},
            extra=manager.extra_vars,
            hosts=[host.name for host in manager._inventory.get_hosts(play.hosts)],
        )

    def v2_runner_on_start(self, host, task):
        variables = task.get_variable_manager().get_vars(play=self.play, host=host, task=task)
        include = task.get_first_parent_include()
        while include and include.statically_loaded:
            include = include.get_first_parent_include()
        block = task._parent  # provision gives an import no object of its own.
        while block and not (block.name and hasattr(block, "rescue")):
            block = block._parent
        self.write(
            task={} if task.no_log else keywords(task),
            path=task.get_path(),
            block=block and block.name,
            include=include and include.get_name(),
            role=task._role and (task._role.get_name(), task._role._role_path),
            is_of_play=task.get_play()._uuid == self.play._uuid == task.copy().get_play()._uuid,
            variables={name: variables.get(name) for name in NAMES},
            other_host=variables["hostvars"]["two"]["color"],
        )

NAMES = ("color", "greeting", "size", "web_port", "web_user", "role_name", "given", "groups")
"""


def test_a_callback_receives_the_same_objects(runner: Runner) -> None:
    """Compare all keywords that the installed ansible-core knows."""
    records = {}
    for tool in TOOLS:
        files = {"callback_plugins/describe.py": DESCRIBING_CALLBACK}
        result = runner.run(tool, "site.yml", "-e", "given=yes", files=files)
        assert "WARNING" not in result.stderr
        lines = (runner.project / "records").read_text().splitlines()
        records[tool] = list(map(json.loads, lines))
    assert records["provision"] == records["ansible"]


def write_plugin(folder, kind: str, body: str) -> None:
    """Write the plugin ``example``, whose class has this body."""
    (folder / f"{kind}_plugins").mkdir(exist_ok=True)
    title = kind.title()
    head = f"import sys\nfrom ansible.plugins.{kind} import {title}Base\n"
    text = f"{head}class {title}Module({title}Base):\n    {body}\n"
    (folder / f"{kind}_plugins" / "example.py").write_text(text)


def write_action(folder, result: str) -> None:
    write_plugin(folder, "action", f"def run(self, tmp=None, task_vars=None): return {result}")


def test_an_action_plugin_knows_that_its_connection_is_local(play, tmp_path) -> None:
    """community.general.shutdown relies on this to leave the controller running."""
    write_action(tmp_path, "{'transport': self._connection.transport}")
    tasks = "[{example: {}, register: r}, assert: {that: r.transport == 'local'}]"
    result = play(tmp_path, tasks, "-i", "one,")
    assert result.returncode == 0, result.stdout + result.stderr


def test_an_action_plugin_evaluates_text_of_the_user_but_not_of_a_node(play, tmp_path) -> None:
    write_action(tmp_path, "{'value': self._templar.evaluate_expression(self._task.args['text'])}")
    tasks = """
    - example: {text: "number + hostvars.one.inventory_hostname | length"}
      vars: {number: "{{ 1 + 1 }}", unusable: "{{ absent }}"}
      register: sum
    - {assert: {that: sum.value == 5}}
    - {command: echo 2 + 3, register: echo}
    - example: {text: "{{ echo.stdout }}"}
    """
    result = play(tmp_path, tasks, "-i", "one,")
    assert "ok=3" in result.stdout and "untrusted" in result.stdout, result.stdout + result.stderr
    assert "WARNING" not in result.stderr


def test_an_action_plugin_finds_its_parents_and_its_delegate(play, tmp_path) -> None:
    module = "self._execute_module('ping', {}, task_vars=task_vars)['ping']"
    names = "self._task._parent.name, self._task.get_play().name, self._task.delegate_to"
    write_action(tmp_path, f"{{'names': [{names}, {module}]}}")
    tasks = """
    - {name: Outer, block: [{example: {}, delegate_to: localhost, register: r}]}
    - assert: {that: "r.names == ['Outer', 'all', 'localhost', 'pong']"}
    """
    result = play(tmp_path, tasks, "-i", "one,")
    assert result.returncode == 0, result.stdout + result.stderr


def test_a_callback_renders_variables_of_the_user_but_not_of_a_node(play, tmp_path) -> None:
    body = """def v2_runner_on_skipped(self, result):
        from ansible.template import Templar
        manager = result.task.get_variable_manager()
        variables = manager.get_vars(host=result.host, task=result.task)
        templates = [variables["own"], variables["read"]["stdout"]]
        print(Templar(variables=variables).template(templates))
    """
    write_plugin(tmp_path, "callback", body)
    (tmp_path / "text").write_text("{{ 2 + 2 }}")
    tasks = """
    - {command: cat text, register: read}
    - {debug: {}, when: false, vars: {own: "{{ 1 + 1 }}"}}
    """
    result = play(tmp_path, tasks, "-i", "one,")
    assert "[2, '{{ 2 + 2 }}']" in result.stdout, result.stdout + result.stderr


def test_a_callback_can_read_an_encrypted_variable_but_not_change_it(play, tmp_path) -> None:
    (tmp_path / "password").write_text("words")
    encrypted = Vault({"default": "words"}).encrypt("abc").replace("\n", "\n  ")
    (tmp_path / "secrets.yml").write_text(f"token: !vault |\n  {encrypted}")
    body = """def v2_playbook_on_play_start(self, play):
        variables = play.get_variable_manager().extra_vars
        self._display.display(variables["token"].upper())
        variables["token"] = "other"
    """
    write_plugin(tmp_path, "callback", body)
    options = ("-i", "one,", "-e", "@secrets.yml", "--vault-password-file", "password")
    result = play(tmp_path, "[]", *options)
    assert "ABC" in result.stdout
    assert "provision does not let this plugin change variables" in result.stderr


def test_the_source_and_keywords_of_a_task_have_no_secrets(play, tmp_path) -> None:
    body = """def v2_playbook_on_task_start(self, task, is_conditional):
        listed = [other.dump_attrs() for other in task.get_play().get_tasks()[0]]
        print(task._ds, task.dump_attrs(), listed)
    """
    write_plugin(tmp_path, "callback", body)
    tasks = """
    - uri: {url: shown, url_password: hidden-1}
      module_defaults: {uri: {url_password: hidden-2}}
      when: false
    - command: echo hidden-3
      loop: [hidden-4]
      vars: {word: hidden-5}
      environment: {WORD: hidden-6}
      when: "'hidden-7' == ''"
      no_log: true
    """
    result = play(tmp_path, tasks, "-i", "one,")
    assert result.stdout.count("'url': 'shown'") == 4, result.stdout + result.stderr
    assert "hidden-" not in result.stdout


def test_hosts_of_the_free_strategy_start_their_tasks(runner: Runner) -> None:
    files = {"callback_plugins/describe.py": DESCRIBING_CALLBACK}
    counts = []
    for strategy in ("linear", "free"):
        variables = {"ANSIBLE_STRATEGY": strategy}
        result = runner.run("provision", "last.yml", files=files, variables=variables)
        assert "WARNING" not in result.stderr
        counts.append((runner.project / "records").read_text().count("other_host"))
    assert counts == [3, 3]


BROKEN_PLUGINS = {
    "a missing library": ("import absent_library", "absent_library"),
    "invalid syntax": ("def (", "example"),
    "a failing constructor": (
        "def __init__(*a, **k): raise OSError('no disk')\n    run = 0",
        "disk",
    ),
}
BROKEN_ACTIONS = {
    "no method": ("pass", "has no class ActionModule with a method run"),
    "no result": ("def run(self, **_): pass", "returned NoneType instead of a dictionary"),
    "an exit": ("def run(self, **_): sys.exit(3)", "called sys.exit(3)"),
}


@pytest.mark.parametrize("problem", BROKEN_PLUGINS | BROKEN_ACTIONS)
def test_an_action_plugin_that_cannot_work_fails_its_task(play, tmp_path, problem: str) -> None:
    body, message = (BROKEN_PLUGINS | BROKEN_ACTIONS)[problem]
    write_plugin(tmp_path, "action", body)
    result = play(tmp_path, "[example: {}]", "-i", "one,")
    assert result.returncode == 2, result.stdout + result.stderr
    assert message in result.stdout


@pytest.mark.parametrize("problem", BROKEN_PLUGINS)
def test_a_callback_that_cannot_work_is_named_and_the_run_goes_on(play, tmp_path, problem) -> None:
    body, message = BROKEN_PLUGINS[problem]
    write_plugin(tmp_path, "callback", body)
    (tmp_path / "ansible.cfg").write_text("[defaults]\ncallbacks_enabled = example, a.b.absent")
    result = play(tmp_path, "[debug: {}]", "-i", "one,")
    assert result.returncode == 0, result.stdout + result.stderr
    assert "example' is not used" in result.stderr and message in result.stderr
    assert "'a.b.absent' is not used" in result.stderr


def test_a_stdout_callback_without_a_type_is_called_once(play, tmp_path) -> None:
    write_plugin(tmp_path, "callback", "def v2_runner_on_ok(self, result): print('was ok')")
    (tmp_path / "ansible.cfg").write_text("[defaults]\nstdout_callback = example")
    assert play(tmp_path, "[debug: {}]", "-i", "one,").stdout.count("was ok") == 1
