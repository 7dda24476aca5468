"""The include_tasks and include_vars actions load files while a play runs."""

import pytest

from provision.report.record import Recorder
from tests.unit.runner.harness import Project


def test_hosts_can_include_different_files(project: Project) -> None:
    for host in "ab":
        project.write(f"{host}.yml", f"- debug: {{msg: file of {host}}}\n")
    run = project.tasks(
        """
        - include_tasks: "{{ inventory_hostname }}.yml"
          when: inventory_hostname != 'c'
        - debug: {msg: after}
        """
    )
    assert run.messages("a") == ["file of a", "after"]
    assert run.messages("b") == ["file of b", "after"]
    assert run.messages("c") == ["after"]


def test_a_block_rescues_failures_of_included_tasks(project: Project) -> None:
    project.write("inc.yml", "- debug: {msg: in}\n- fail: {msg: broke}\n- debug: {msg: never}\n")
    run = project.tasks(
        """
        - block:
            - include_tasks: inc.yml
            - debug: {msg: never}
          rescue:
            - debug: {msg: "{{ ansible_failed_result.msg }}"}
        """,
        hosts="a",
    )
    assert run.messages("a") == ["in", "broke"]


def test_only_apply_adds_tags_to_included_tasks(project: Project) -> None:
    project.write("inc.yml", '- debug: {msg: "x"}\n')
    run = project.tasks("- include_tasks: inc.yml\n  tags: t\n", hosts="a", tags=["t"])
    assert run.messages("a") == []
    run = project.tasks(
        "- include_tasks: {file: inc.yml, apply: {tags: t}}\n  tags: t\n", hosts="a", tags=["t"]
    )
    assert run.messages("a") == ["x"]


def test_include_vars_reads_files_and_folders(project: Project) -> None:
    project.write("vars/one.yml", "x: 1\n")
    project.write("vars/dir/a.yml", "y: 1\n")
    project.write("vars/dir/b.yml", "y: 2\n")
    run = project.tasks(
        """
        - include_vars: one.yml
        - include_vars: {dir: dir, name: both}
        - debug: {msg: "{{ x }} {{ both.y }}"}
        """,
        hosts="a",
    )
    assert run.messages("a") == ["1 2"]


def test_include_vars_reads_subfolders_last(project: Project) -> None:
    project.write("vars/all/vars.yml", "stage: base")
    project.write("vars/all/production/vars.yml", "stage: production")
    run = project.tasks("- include_vars: {dir: all}\n- debug: {msg: '{{ stage }}'}", "a")
    assert run.messages("a") == ["production"]


@pytest.mark.parametrize("strategy", ["linear", "free"])
@pytest.mark.parametrize(
    "include", ["include_tasks: roles/r/tasks/main.yml", "include_role: {name: r}"]
)
def test_reports_name_each_item_of_a_looped_include(
    project: Project, strategy: str, include: str
) -> None:
    project.write(
        "roles/r/tasks/main.yml", "- {name: 'Add {{ item }}', ping: , changed_when: item == 2}"
    )
    recorder = Recorder()
    for event in project.tasks(f"- {{{include}, loop: [1, 2]}}", "web", strategy=strategy).events:
        recorder(event)
    _, *tasks = recorder.plays[0].tasks.values()
    assert {task.path[-5:]: [o.status.value for o in task.outcomes] for task in tasks} == {
        "Add 1": ["ok", "ok"],
        "Add 2": ["changed", "changed"],
    }
