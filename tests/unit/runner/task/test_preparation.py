"""The runner resolves and checks the arguments and settings of a task before it runs."""

import pytest

from provision.errors import PlaybookError
from tests.unit.runner.harness import Project


def test_arguments_can_be_omitted_as_a_whole(project: Project) -> None:
    run = project.tasks(
        """
        - debug:
          args: "{{ nothing | default(omit) }}"
    """,
        hosts="a",
    )
    assert run.messages("a") == ["Hello world!"]


def test_parameters_cannot_have_internal_names(project: Project) -> None:
    with pytest.raises(PlaybookError, match="reserved for internal use"):
        project.tasks("- set_fact: {_ansible_no_log: false}")


def test_an_undefined_limit_of_open_files_fails_only_modules(project: Project) -> None:
    recorded = project.tasks("""
        - {debug: {msg: hi}, vars: &limit {ansible_python_module_rlimit_nofile: "{{ later }}"}}
        - {command: "true"}
        - {command: "true", vars: *limit, ignore_errors: true}
        - {command: "true", vars: *limit, loop: [1, 2]}
        """)
    debug, unlimited, single, loop = recorded.results("a")
    assert debug["msg"] == "hi" and not unlimited.get("failed")
    assert "'later' is undefined" in single["msg"]
    assert ["'later' is undefined" in item["msg"] for item in loop["results"]] == [True, True]


def test_a_delegate_that_renders_to_empty_text_fails(project: Project) -> None:
    (result,) = project.tasks("""- {ping: {}, delegate_to: "{{ '' }}"}""", "a").results("a")
    assert "Empty hostname" in result["msg"]


def delegate_variable(name: str, delegate: str, variables: str = "{}") -> str:
    message = f"{{{{ ansible_delegated_vars['{delegate}'].{name} }}}}"
    return f'- {{debug: {{msg: "{message}"}}, delegate_to: {delegate}, vars: {variables}}}\n'


def test_a_delegate_outside_the_inventory_has_the_variables_of_all(project: Project) -> None:
    project.write("group_vars/all.yml", "{ansible_user: deploy, ansible_host: 198.51.100.1}")
    tasks = [delegate_variable(name, "other") for name in ("ansible_user", "ansible_host")]
    assert project.tasks("".join(tasks), "a").messages("a") == ["deploy", "other"]


def test_a_playbook_can_log_in_to_a_delegate_with_values_of_its_own_host(project: Project) -> None:
    for host in "ab":
        project.write(f"host_vars/{host}.yml", f"login: of {host}")
    variables = '{ansible_user: "{{ hostvars[inventory_hostname].login }}"}'
    task = delegate_variable("ansible_user", "b", variables)
    assert project.tasks(task, "a").messages("a") == ["of a"]
