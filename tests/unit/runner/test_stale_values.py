"""Nothing that can change during a run is computed only once."""

from provision.runner.events import Warned
from tests.unit.runner.harness import Project


def test_each_host_gets_its_own_random_number_from_a_template(project: Project) -> None:
    project.write("id.j2", "{{ 1000000000000 | random }}")
    project.tasks("- template: {src: id.j2, dest: '{{ playbook_dir }}/id{{ inventory_hostname }}'}")
    assert len({path.read_text() for path in project.folder.glob("id?")}) == 3


def test_each_item_sees_a_new_value_of_another_hosts_variable(project: Project) -> None:
    project.write("host_vars/b.yml", "number: '{{ 1000000000000 | random }}'")
    task = "- {debug: {msg: '{{ n }}'}, loop: [1, 2], vars: {n: '{{ hostvars.b.number }}'}}"
    assert len(set(project.tasks(task, "a").messages("a"))) == 2


def test_until_sees_a_file_that_an_attempt_has_created(project: Project) -> None:
    run = project.tasks(
        """
        - shell: cd "{{ playbook_dir }}"; test -e first && touch second; touch first
          until: is_done
          delay: 0
          vars: {is_done: "{{ (playbook_dir ~ '/second') is exists }}"}
        """,
        "a",
    )
    assert (run.exit_code, run.results("a")[0]["attempts"]) == (0, 2)


def test_a_module_that_a_task_has_changed_is_read_again(project: Project) -> None:
    module = project.write("library/edition", """#!/bin/sh\necho '{"number": 1}'\n""")
    tasks = f"- edition:\n- replace: {{path: {module}, regexp: '1', replace: '2'}}\n- edition:"
    results = project.tasks(tasks, "a").results("a")
    assert [result.get("number") for result in results] == [1, None, 2]


def test_a_file_of_vars_files_that_becomes_unusable_keeps_its_values(project: Project) -> None:
    path = project.write("values.yml", "value: first")
    run = project.play(f"""
        - hosts: a
          gather_facts: false
          vars_files: [values.yml]
          tasks:
            - copy: {{dest: {path}, content: "a: b: c"}}
            - debug: {{msg: "{{{{ value }}}}"}}
            - file: {{path: {path}, state: absent}}
            - debug: {{msg: "{{{{ value }}}}"}}
    """)
    assert run.messages("a") == ["first", "first"]
    [warning] = run.of(Warned)
    assert warning.message.startswith("vars_files keeps its last values: YAML parsing failed")
