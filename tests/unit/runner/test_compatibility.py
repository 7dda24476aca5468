"""Regression tests for differences from ansible-core 2.19 that tests/compat found."""

import tarfile

import pytest

from tests.unit.runner.harness import Project


def test_items_of_a_loop_see_facts_of_earlier_items(project: Project) -> None:
    run = project.tasks("""
        - set_fact: {all_of: "{{ all_of | default([]) + [item] }}"}
          loop: [1, 2, 3]
        - debug: {msg: "{{ all_of | join(' ') }}"}
    """)
    assert run.messages("a") == ["1 2 3"]


def test_inner_module_defaults_replace_outer_ones(project: Project) -> None:
    run = project.play("""
        - hosts: all
          gather_facts: false
          module_defaults: {debug: {msg: outer, verbosity: 2}}
          tasks:
            - debug:
              module_defaults: {debug: {msg: inner}}
    """)
    assert run.messages("a") == ["inner"]


def test_handlers_of_roles_and_tasks_run_together(project: Project) -> None:
    project.write("roles/r/tasks/main.yml", "- {command: 'true', notify: h}\n")
    run = project.play("""
        - hosts: all
          gather_facts: false
          roles: [r]
          tasks:
            - {command: 'true', notify: h}
            - debug: {msg: tasks}
          handlers:
            - {name: h, debug: {msg: handler}}
    """)
    assert run.messages("a") == ["tasks", "handler"]


def test_ignore_errors_does_not_apply_to_missing_includes(project: Project) -> None:
    run = project.tasks("""
        - include_tasks: nothing.yml
          ignore_errors: true
        - debug: {msg: not reached}
    """)
    assert run.messages("a") == []
    assert run.exit_code == 2


def test_endless_includes_fail_and_show_the_cycle(
    project: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("provision.runner.actions.include_tasks.MAX_DEPTH", 20)
    project.write("a.yml", "- include_tasks: b.yml\n")
    project.write("b.yml", "- debug: {msg: b}\n- include_tasks: a.yml\n  loop: [1, 2]\n")
    run = project.tasks("- include_tasks: a.yml\n", hosts="a")
    assert run.exit_code == 2
    assert run.messages("a") == ["b"] * 10
    (failure,) = (result for result in run.results("a") if result.get("failed"))
    message = failure["results"][0]["msg"] if "results" in failure else failure["msg"]
    assert message.startswith("20 nested includes: ")
    assert [part.rsplit("/")[-1] for part in message.split(" -> ")][1:] == [
        "a.yml:1:3",
        "b.yml:2:3",
    ]


def test_a_file_can_include_itself_several_times(project: Project) -> None:
    project.write(
        "down.yml",
        """
        - debug: {msg: "{{ left }}"}
        - set_fact: {left: "{{ left | int - 1 }}"}
        - include_tasks: down.yml
          when: left | int > 0
        """,
    )
    run = project.tasks("- set_fact: {left: 3}\n- include_tasks: down.yml\n", hosts="a")
    assert run.messages("a") == [3, 2, 1]


def test_an_archive_from_the_controller_is_unpacked(project: Project) -> None:
    (project.folder / "it").write_text("content")
    with tarfile.open(project.folder / "a.tar", "w") as archive:
        archive.add(project.folder / "it", "it")
    (project.folder / "out").mkdir()
    run = project.tasks(f"- unarchive: {{src: a.tar, dest: {project.folder / 'out'}}}")
    assert run.exit_code == 0
    assert (project.folder / "out" / "it").read_text() == "content"
