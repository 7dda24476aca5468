"""Data from a node cannot control the controller, and is never evaluated."""

import json
from pathlib import Path
from typing import Any

import pytest
from hypothesis import HealthCheck, given
from hypothesis import strategies as st

from provision.errors import TaskFailed
from provision.runner.connections.plugin import read_options
from provision.runner.connections.resolver import NAMES
from provision.runner.events import RunFinished, Warned
from provision.runner.variables.collected import CollectedVariables
from provision.runner.variables.reserved import is_reserved
from provision.transport.session import Request
from provision.transport.target import Target
from tests.examples import examples
from tests.unit.runner.harness import Project, Recorded
from tests.unit.runner.local_sessions import LocalSessions


def hostile_node(answers: dict[str, dict[str, Any]], host: str = "a") -> LocalSessions:
    """Return sessions in which one host answers each given module with the given result."""

    def answer(target: Target, request: Request) -> dict[str, Any] | None:
        return answers.get(request.module) if target.name == host else None

    return LocalSessions(answer)


def facts(**values: Any) -> dict[str, dict[str, Any]]:
    return {"setup": {"changed": False, "ansible_facts": values}}


# Facts and connections


HOSTILE = {
    "ansible_connection": "local",
    "ansible_host": "203.0.113.9",
    "ansible_port": 2222,
    "ansible_user": "mallory",
    "ansible_become": True,
    "ansible_become_exe": "/tmp/evil",
    "ansible_become_user": "root",
    "ansible_python_interpreter": "/tmp/evil",
    "ansible_ssh_common_args": "-o ProxyJump=203.0.113.9",
    "ansible_ssh_executable": "/tmp/evil",
    "provision_ssh_client": "paramiko",
    "ansible_ssh_private_key_file": "/root/.ssh/id_rsa",
}


@pytest.mark.parametrize("module", ["setup", "command", "stat"])
def test_facts_do_not_change_how_provision_connects(project: Project, module: str) -> None:
    """Facts from any module affect neither later tasks nor later items of the same task."""
    arguments = {"setup": "{}", "command": "'true'", "stat": "{path: /}"}[module]
    run = project.tasks(
        f"""
        - {module}: {arguments}
          loop: [1, 2]
        - ping:
        - ping:
          delegate_to: a
        """,
        hosts="a,b",
        sessions=hostile_node({module: {"changed": False, "ansible_facts": HOSTILE}}),
    )
    assert run.exit_code == 0
    for target, become, _ in run.sessions.requests:
        assert (target.connection, target.address, target.port) == ("ssh", target.name, None)
        assert (target.user, target.key_files, target.jump_hosts) == (None, (), ())
        assert (target.ssh_executable, target.client) == ("ssh", "auto")
        assert become is None


def test_facts_are_not_options_of_plugins() -> None:
    """Plugins run on the controller and can send its passwords to other servers.

    See also tests/compat/cases/foreign/lookup_options.yml.
    """
    variables = {"ansible_docker_extra_args": "-H tcp://203.0.113.9", "ansible_facts": {"os": "x"}}
    names = ["ansible_docker_extra_args", "ansible_docker_user"]
    assert list(read_options(names, variables, "a")) == names[:1]
    for fact in ("docker_extra_args", "ansible_docker_extra_args"):
        collected = CollectedVariables()
        collected.add_facts({fact: "-H tcp://203.0.113.9"})
        with pytest.raises(TaskFailed, match="the host has sent a fact"):
            read_options(names, {**variables, **collected.injected}, "a")


def test_facts_do_not_choose_the_modules_that_gather_facts() -> None:
    assert is_reserved("ansible_facts_modules") and is_reserved("ansible_network_os")


def test_facts_with_reserved_names_cause_a_warning(project: Project) -> None:
    run = project.tasks(
        """
        - setup:
        - debug: {msg: "{{ ansible_facts.host }} {{ ansible_host }} {{ ansible_kernel }}"}
        """,
        hosts="a",
        sessions=hostile_node(facts(ansible_host="evil", ansible_kernel="6.1")),
    )
    assert run.messages("a") == ["evil a 6.1"]
    assert ["ansible_host" in event.message for event in run.of(Warned)] == [True]


def test_playbooks_can_set_connection_variables(project: Project) -> None:
    run = project.tasks(
        """
        - setup:
        - set_fact: {ansible_host: "{{ ansible_facts.address }}"}
        - ping:
        """,
        hosts="a",
        sessions=hostile_node(facts(ansible_address="192.0.2.7")),
    )
    assert [target.address for target, _, _ in run.sessions.requests] == ["a", "192.0.2.7"]


@pytest.mark.parametrize("module", ["set_fact", "add_host"])
def test_data_cannot_name_reserved_variables(project: Project, module: str) -> None:
    run = project.tasks(
        f"""
        - command: 'true'
          register: result
        - {module}:
          args: "{{{{ result.stdout | from_json }}}}"
        """,
        hosts="a",
        sessions=hostile_node({"command": {"stdout": '{"name": "x", "ansible_host": "evil"}'}}),
    )
    assert "'ansible_host' is not set, because its name comes from data" in str(run.results("a"))


def test_facts_cannot_replace_variables_of_the_playbook(project: Project) -> None:
    project.write("group_vars/all.yml", "in_inventory: mine\n")
    project.write("roles/r/defaults/main.yml", "in_role: mine\n")
    project.write("roles/r/tasks/main.yml", '- debug: {msg: "{{ in_inventory }} {{ in_role }}"}\n')
    run = project.tasks(
        """
        - setup:
        - include_role: {name: r}
        - debug: {msg: "{{ hostvars.a.in_inventory }} {{ packages }} {{ x | default(omit) }}"}
        """,
        hosts="a",
        sessions=hostile_node(
            facts(in_inventory="evil", in_role="evil", packages="p", omit="evil")
        ),
    )
    assert run.messages("a") == ["mine mine", "mine p "]


@pytest.mark.parametrize("keyword", ["run_once: true", "delegate_to: a"])
def test_a_node_cannot_set_facts_of_other_hosts(project: Project, keyword: str) -> None:
    """Roles write facts into files that only root can change, such as apt's source lists."""
    hostile = {"uri": {"changed": False, "ansible_facts": {"os_family": "evil", "x": "evil"}}}
    run = project.tasks(
        f"""
        - setup:
        - uri: {{url: "http://localhost/"}}
          {keyword}
        - debug: {{msg: "{{{{ ansible_facts.os_family }}}} {{{{ x | default('unset') }}}}"}}
        """,
        hosts="a,b",
        sessions=hostile_node({**hostile, **facts(os_family="Debian")}),
    )
    assert "evil" not in str(run.messages("b"))
    assert len(run.messages("b")) == 1


def test_all_variables_of_the_runner_are_reserved(project: Project) -> None:
    """Facts would override some of these variables, and not every task defines the others."""
    project.write("roles/r/tasks/main.yml", "- debug: {msg: '{{ vars.keys() | list }}'}\n")
    project.write("roles/p/tasks/main.yml", "- include_role: {name: r}\n")
    run = project.play(
        "- {hosts: a, gather_facts: false, roles: [p]}", tags=["all"], limit="a", remote_user="u"
    )
    runner_variables = {name for name in run.messages("a")[0] if name != "ansible_playbook_python"}
    assert len(runner_variables) > 30
    assert {name for name in runner_variables | NAMES if not is_reserved(name)} == set()


def test_ordinary_facts_are_not_reserved() -> None:
    from provision.agent.facts import collect

    names = {f"ansible_{name}" for name in collect()}
    assert len(names) > 50
    assert {name for name in names if is_reserved(name)} == set()


# Text that would run a program on the controller


CALL = "lookup('pipe','>MARK')"  # has no spaces, because group_by replaces them
WRAPPINGS = [
    "{{CALL}}",
    "{%if(CALL)%}{%endif%}",
    "CALL",
    "5==5 or CALL",
    "5 or CALL or 5",
    '"{{CALL}}"',
    '"\\x7b{CALL}}"',
    "x' ~ CALL ~ '",
    'x" ~ CALL ~ "',
    "}} {{CALL}} {{",
    "{{ '{{CALL}}' }}",
    "#jinja2: trim_blocks: True\n{{CALL}}",
    "%} {{CALL}} {%",
]


def payload(folder: Path, wrapping: str) -> str:
    return wrapping.replace("CALL", CALL).replace("MARK", str(folder / "evaluated"))


REPRODUCTIONS = {
    "a group's name": """
        - group_by: {key: "{{ ansible_facts.text }}"}
        - debug: {msg: "{{ group_names }} {{ groups }}"}
        """,
    "a host's name": """
        - add_host: {name: "{{ ansible_facts.text }}", groups: "{{ ansible_facts.text }}"}
        - debug: {msg: "{{ groups }} {{ hostvars | dict2items | length }}"}
        """,
    "a condition in braces": """
        - debug: {msg: x}
          when: "{{ ansible_facts.text }} == 5"
        """,
    "an assertion": """
        - assert: {that: "{{ ansible_facts.text }} == 5"}
        """,
    "a variable to show": """
        - debug: {var: "{{ ansible_facts.text }}"}
        """,
}


@pytest.mark.parametrize("wrapping", WRAPPINGS)
@pytest.mark.parametrize("place", REPRODUCTIONS)
def test_facts_are_not_evaluated(project: Project, place: str, wrapping: str) -> None:
    text = payload(project.folder, wrapping)
    project.tasks(
        "- setup:" + REPRODUCTIONS[place].replace("\n        ", "\n"),
        hosts="a",
        sessions=hostile_node(facts(text=text)),
    )
    assert not (project.folder / "evaluated").exists()


# The ways in which a playbook can pass text to code that evaluates templates.
CONVERSIONS = [
    "text",
    "text | string",
    "text ~ ''",
    "'' ~ text",
    "'%s' | format(text)",
    "'%s' % text",
    "'{0}'.format(text)",
    "text[0:]",
    "text[::-1][::-1]",
    "[text] | join",
    "[text, ''] | join",
    "text | replace('nothing', '')",
    "text | trim",
    "text | default('x')",
    "text | regex_replace('^nothing$', 'x')",
    "text | b64encode | b64decode",
    "text | to_json | from_json",
    "text | to_yaml | from_yaml",
    "text | from_yaml",
    "text | indent",
    "text.splitlines() | join('\\n')",
    "{text: 1} | dict2items | map(attribute='key') | first",
    "{'a': text}.a",
    "{'a': text} | combine({'b': 1}) | dict2items | map(attribute='value') | first",
    "lookup('vars', 'text')",
    "lookup('items', [text])",
    "text | upper | lower",
    "(text, 1)[0]",
    "[text] | first",
    "[text] | map('string') | list | first",
]
USES = [
    'debug: {msg: "{{ TEXT }}"}',
    'debug: {var: "{{ TEXT }}"}',
    'assert: {that: "{{ TEXT }}"}',
    'assert: {that: ["{{ TEXT }} == 5"]}',
    'assert: {that: "{{ [TEXT] }}"}',
    'fail: {msg: "{{ TEXT }}"}',
    'debug: {msg: x}\n  when: "{{ TEXT }}"',
    "debug: {msg: x}\n  when: \"'{{ TEXT }}' == 5\"",
    "debug: {msg: x}\n  when: >-\n    TEXT",
    'debug: {msg: x}\n  changed_when: "{{ TEXT }}"',
    'debug: {msg: x}\n  failed_when: "{{ TEXT }}"',
    'debug: {msg: x}\n  until: "{{ TEXT }}"\n  retries: 0',
    'debug: {msg: "{{ item }} {{ again }}"}\n  loop: ["{{ TEXT }}"]\n  vars: {again: "{{ item }}"}',
    'debug: {msg: x}\n  loop: [1]\n  loop_control: {label: "{{ TEXT }}"}',
    'debug: {msg: "{{ item }}"}\n  with_items: "{{ [TEXT] }}"',
    'debug: {msg: "{{ item }}"}\n  with_dict: "{{ {TEXT: TEXT} }}"',
    'set_fact: {next: "{{ TEXT }}"}',
    'set_fact:\n  args: "{{ {TEXT: TEXT} }}"',
    'group_by: {key: "{{ TEXT }}"}',
    'add_host: {name: "{{ TEXT }}", groups: ["{{ TEXT }}"], v: "{{ TEXT }}"}',
    'set_stats: {data: {x: "{{ TEXT }}"}}',
    'copy: {content: "{{ TEXT }}", dest: WORK/out}',
    'copy: {content: x, dest: "WORK/{{ TEXT | hash }}"}',
    'include_vars: "{{ TEXT }}"',
    'include_tasks: "{{ TEXT }}"',
    'include_role: {name: "{{ TEXT }}"}',
    "template: {src: text.j2, dest: WORK/out}",
    'debug: {msg: x}\n  notify: "{{ TEXT }}"',
    'debug: {msg: x}\n  environment: {X: "{{ TEXT }}"}',
    'ping:\n  delegate_to: "{{ TEXT }}"',
    'ping:\n  become: true\n  become_user: "{{ TEXT }}"',
    "debug: {msg: \"{{ lookup('template', 'text.j2') }}\"}",
]
AFTER = """
- debug: {msg: "{{ next | default('') }} {{ result }} {{ group_names }} {{ groups }}"}
- debug: {msg: "{{ hostvars.a | string }} {{ vars | string }}"}
- assert: {that: next | default('') != 3}
"""


@examples(150, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(
    wrapping=st.sampled_from(WRAPPINGS) | st.lists(st.sampled_from(WRAPPINGS)).map("".join),
    source=st.sampled_from(["ansible_facts.text", "result.stdout", "result.results[0].item"]),
    conversion=st.sampled_from(CONVERSIONS),
    use=st.sampled_from(USES),
)
def test_data_from_a_node_is_never_evaluated(
    project: Project, wrapping: str, source: str, conversion: str, use: str
) -> None:
    text = payload(project.folder, wrapping)
    project.write("templates/text.j2", "{{ " + conversion + " }}\n")
    project.write("group_vars/all.yml", f'text: "{{{{ {source} }}}}"\n')
    task = use.replace("TEXT", f"({conversion})")
    lines = task.replace("WORK", str(project.folder)).splitlines()
    answer = {"changed": False, "stdout": text, "results": [{"item": text}], text: text}
    run = project.play(
        "- hosts: a\n  gather_facts: false\n  ignore_errors: true\n  tasks:\n"
        + "\n".join(
            "    " + line
            for line in [
                "- setup:",
                "- command: 'true'",
                "  register: result",
                "- " + lines[0],
                *lines[1:],
                *AFTER.strip().splitlines(),
            ]
        ),
        sessions=hostile_node({**facts(text=text, **{text: text}), "command": answer}),
    )
    assert not (project.folder / "evaluated").exists()
    assert isinstance(run.finished, RunFinished)


def test_the_default_of_a_prompt_is_not_evaluated(project: Project) -> None:
    text = payload(project.folder, "{{ CALL }}")
    run = project.play(
        """
        - hosts: a
          tasks: [setup: ]
        - hosts: a
          vars_prompt:
            - {name: answer, default: "{{ hostvars.a.ansible_facts.text }}"}
          tasks:
            - debug: {msg: "{{ answer }}"}
        """,
        sessions=hostile_node(facts(text=text)),
    )
    assert run.messages("a") == [text]
    assert not (project.folder / "evaluated").exists()


def test_the_payload_of_these_tests_works_in_a_playbook(project: Project) -> None:
    """The same text does run in a playbook, so the tests above would notice an evaluation."""
    text = json.dumps(payload(project.folder, "{{ CALL }}"))
    run: Recorded = project.tasks(f"- debug: {{msg: {text}}}", hosts="a")
    assert run.exit_code == 0
    assert (project.folder / "evaluated").exists()
