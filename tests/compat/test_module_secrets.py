"""The ``no_log`` parameters of modules are hidden, with the oldest and the newest ansible-core."""

import os
import subprocess
from pathlib import Path

MODULE = """
from ansible.module_utils.basic import AnsibleModule

module = AnsibleModule(
    {
        "token": {"no_log": True},
        "nested": {"type": "dict", "options": {"key": {"no_log": True}}},
        "code": {},
    },
    supports_check_mode=True,
)
token = module.params["token"] or module.params["nested"]["key"]
exec(module.params["code"])
module.exit_json()
"""
ACTION = """
from ansible.plugins.action import ActionBase

class ActionModule(ActionBase):
    def run(self, tmp=None, task_vars=None):
        return self._execute_module(module_name="sign_in", task_vars=task_vars)
"""
CALLBACK = """
from ansible.plugins.callback import CallbackBase

class CallbackModule(CallbackBase):
    def v2_on_any(self, *arguments, **keywords):
        with open("callback.txt", "a") as file:
            for argument in arguments:
                print(getattr(argument, "result", ""), file=file)
"""
# Each task has a secret of its own, because one that is known stays hidden.
TASKS = """
- hosts: all
  gather_facts: false
  ignore_errors: true
  vars:
    s: hidden
    fails: module.fail_json(msg="refused " + token)
    returns: module.exit_json(changed=True, answer="accepted " + token)
  tasks:
    - sign_in: {token: "{{ s }}-1", code: "{{ fails }}"}
    - sign_in: {nested: {key: "{{ s }}-2"}, code: 'module.warn("warned " + token)'}
    - sign_in:
        token: "{{ s }}-3"
        code: 'module.exit_json(changed=True, diff={"before": "", "after": "differs " + token})'
    - sign_in: {token: "{{ item }}", code: "{{ returns }}"}
      loop: ["{{ s }}-4", "{{ s }}-5"]
      loop_control: {label: "{{ item | length }}"}
      register: looped
    - debug: {msg: "later {{ looped.results[1].answer }}"}
    - sign_in: {token: "{{ s }}-6", code: 'module.fail_json(msg="polled " + token)'}
      async: 60
      poll: 1
    - sign_in: {token: "{{ s }}-7", code: 'module.exit_json(answer="job " + token)'}
      async: 60
      poll: 0
      register: job
    - async_status: {jid: "{{ job.ansible_job_id }}"}
      register: status
      until: status is finished
      retries: 600
      delay: 0.1
    - sign_in: {token: "{{ s }}-8", code: 'raise ValueError("crashed " + token)'}
    - sign_in: {token: "{{ s }}-9", code: 'raise SystemExit("ended " + token)'}
    - sign_in: {token: "{{ s }}-a", code: 'module.fail_json(msg="retried " + token)'}
      retries: 1
      delay: 0
    - wrapped: {token: "{{ s }}-b", code: 'module.fail_json(msg="wrapped " + token)'}
    - sign_in:
        token: "{{ s }}-c\\n{{ s }}-d"
        code: 'module.exit_json(stdout="lines " + token)'
    - sign_in:
        code: |
          module.no_log_values.add(token[::-1])
          module.exit_json(answer="added " + token[::-1])
        token: e-neddih
    - sign_in: {token: hidden-f, code: "{{ fails }}"}
"""
SHOWN = "refused warned differs accepted polled job crashed ended retried wrapped lines added"
REPORTS = {"--json": "events.json", "--junit": "junit.xml", "--html": "report.html"}
REPORTS |= {"--code-quality": "quality.json"}


def test_no_output_or_report_shows_a_no_log_parameter(installation, tmp_path: Path) -> None:
    provision, environment = installation
    files = {
        "site.yml": TASKS,
        "library/sign_in.py": MODULE,
        "action_plugins/wrapped.py": ACTION,
        "callback_plugins/recorder.py": CALLBACK,
        "ansible.cfg": "[defaults]\nlog_path = run.log\ncallbacks_enabled = junit\n",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    command = [*provision, "play", "site.yml", "-i", "one,", "-c", "local"]
    command += ["-vvv", "--diff", "-e", f"ansible_async_dir={tmp_path.name}"]
    command += [word for option in REPORTS.items() for word in option]
    result = subprocess.run(
        command,
        cwd=tmp_path,
        env={**os.environ, **environment, "JUNIT_OUTPUT_DIR": "junit", "LC_ALL": "C.UTF-8"},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
    assert result.returncode == 0, result.stdout
    assert "callback plugin" not in result.stdout
    texts = {name: (tmp_path / name).read_text() for name in (*REPORTS.values(), "run.log")}
    texts |= {"output": result.stdout, "callback": (tmp_path / "callback.txt").read_text()}
    for word in SHOWN.split():
        for name in ("output", "events.json", "run.log", "callback"):
            assert f"{word} ********" in texts[name], f"{name}:\n{texts[name]}"
    assert "later accepted ********" in result.stdout
    assert 'failures="0"' in next((tmp_path / "junit").iterdir()).read_text()
    for name, text in texts.items():
        assert [line for line in text.splitlines() if "hidden-" in line] == [], name


def test_a_secret_is_hidden_even_if_ansible_core_does_not_name_it(play, tmp_path):
    (tmp_path / "library").mkdir()
    (tmp_path / "library" / "sign_in.py").write_text(MODULE)
    code = "module.no_log_values.clear(); module.fail_json(msg='refused ' + token)"
    tasks = f"""
    - {{sign_in: {{token: "{{{{ 'hid' ~ 'den-1' }}}}", code: "{code}"}}, ignore_errors: true}}
    - sign_in: {{nested: {{key: "{{{{ 'hid' ~ 'den-2' }}}}"}}, code: "{code}"}}
    """
    result = play(tmp_path, tasks, "-i", "one,")
    assert result.stdout.count('"msg": "refused ********"') == 2, result.stdout
    assert "hidden-" not in result.stdout + result.stderr
