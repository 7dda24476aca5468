"""Handlers run as in ansible-core 2.19."""

from provision.runner.events import TaskStarted, Traced, Warned
from tests.unit.runner.harness import Project

PLAY = """
- hosts: all
  gather_facts: false
  force_handlers: {force}
  handlers:
    - name: one
      debug: {{msg: one}}
      changed_when: true
      notify: [two, zero]
    - name: two
      debug: {{msg: two}}
    - name: zero
      debug: {{msg: zero}}
      listen: topic
    - name: other
      debug: {{msg: other}}
      listen: topic
  tasks:
{tasks}
  post_tasks:
    - debug: {{msg: post}}
"""


def play(tasks: str, force: str = "false") -> str:
    return PLAY.format(tasks=tasks, force=force)


def test_handlers_run_once_in_order_of_definition(project: Project) -> None:
    run = project.play(
        play("""
    - command: "true"
      notify: [topic, one]
    - command: "true"
      notify: one
    - debug: {msg: last task}
""")
    )
    assert run.messages("a") == ["last task", "one", "two", "zero", "other", "post"]


def test_flush_handlers_runs_handlers_of_changed_tasks(project: Project) -> None:
    run = project.play(
        play("""
    - command: "true"
      notify: two
      changed_when: inventory_hostname != 'b'
    - meta: flush_handlers
    - debug: {msg: after flush}
""")
    )
    assert run.messages("a") == ["two", "after flush", "post"]
    assert run.messages("b") == ["after flush", "post"]


def test_force_handlers_runs_handlers_of_failed_hosts(project: Project) -> None:
    tasks = """
    - command: "true"
      notify: two
    - fail: {msg: x}
      when: inventory_hostname == 'a'
"""
    assert project.play(play(tasks)).messages("a") == []
    forced_run = project.play(play(tasks, "true"))
    assert forced_run.messages("a") == ["two"]
    assert forced_run.messages("b") == ["two", "post"]
    assert forced_run.exit_code == 2


def test_the_last_handler_with_the_notified_name_runs(project: Project) -> None:
    project.write("roles/r/handlers/main.yml", "- name: h\n  debug: {msg: of the role}\n")
    project.write("roles/r/tasks/main.yml", "- command: 'true'\n  notify: h\n")
    run = project.play("""
        - hosts: a
          gather_facts: false
          roles: [r]
          handlers:
            - name: h
              debug: {msg: of the play}
    """)
    assert run.messages("a") == ["of the play"]


def test_a_handler_can_be_notified_with_the_name_of_its_role(project: Project) -> None:
    project.write("roles/r/handlers/main.yml", "- name: h\n  debug: {msg: of the role}\n")
    project.write("roles/r/tasks/main.yml", "- command: 'true'\n  notify: 'r : h'\n")
    run = project.play("""
        - hosts: a
          gather_facts: false
          roles: [r]
          handlers:
            - name: h
              debug: {msg: of the play}
    """)
    assert run.messages("a") == ["of the role"]
    assert "r : h" in run.titles()


def test_an_unknown_handler_fails_the_task_with_a_suggestion(project: Project) -> None:
    run = project.play(play("    - command: 'true'\n      notify: too\n"))
    result = run.results("a")[0]
    assert result["failed"]
    assert result["hint"] == "did you mean 'two'?"


def test_tags_do_not_apply_to_handlers(project: Project) -> None:
    run = project.play(
        play("    - command: 'true'\n      notify: two\n      tags: x\n"), tags=["x"]
    )
    assert run.messages("a") == ["two"]


def test_all_items_that_ran_notify_if_one_changed(project: Project) -> None:
    run = project.play("""
        - hosts: a
          gather_facts: false
          handlers:
            - name: h1
              debug: {msg: h1}
            - name: h2
              debug: {msg: h2}
            - name: h3
              debug: {msg: h3}
          tasks:
            - command: "true"
              loop: [1, 2, 3]
              changed_when: item == 2
              when: item != 3
              notify: "h{{ item }}"
    """)
    assert run.messages("a") == ["h1", "h2"]


def test_an_unknown_handler_can_be_a_warning(project: Project) -> None:
    run = project.play(
        play("    - command: 'true'\n      notify: [unknown, two]\n"),
        error_on_missing_handler=False,
    )
    assert run.exit_code == 0
    assert run.messages("a") == ["two", "post"]
    (warning,) = run.of(Warned)
    assert "The requested handler 'unknown' was not found" in warning.message


def test_a_handler_whose_name_cannot_be_rendered_causes_a_warning(project: Project) -> None:
    run = project.play("""
        - hosts: a
          gather_facts: false
          handlers:
            - name: "h {{ missing }}"
              debug: {msg: no}
            - name: h
              debug: {msg: h}
          tasks:
            - command: "true"
              notify: h
    """)
    assert run.messages("a") == ["h"]
    (warning,) = run.of(Warned)
    assert warning.message == (
        "Handler 'h {{ missing }}' is unusable, because its name has an error: "
        "'missing' is undefined"
    )


def test_tasks_that_a_handler_includes_are_handlers(project: Project) -> None:
    project.write("inner.yml", "- debug: {msg: inner}\n")
    project.write("outer.yml", "- include_tasks: inner.yml\n")
    run = project.play("""
        - hosts: a
          gather_facts: false
          handlers:
            - name: h
              include_tasks: outer.yml
          tasks:
            - command: "true"
              notify: h
    """)
    assert [event.handler for event in run.of(TaskStarted)] == [False, True, True, True]


def test_a_trace_names_modules_and_the_start_of_handlers(project: Project) -> None:
    play = """
        - hosts: a
          gather_facts: false
          tasks: [{ping: {data: hush}, changed_when: true, notify: look}]
          handlers: [{name: look, stat: {path: /}}]
        """
    assert not project.play(play).of(Traced)
    assert [event.message for event in project.play(play, trace=True).of(Traced)] == [
        "<a> EXEC ping",
        "META: triggered running handlers for a",
        "<a> EXEC stat",
    ]


def test_tags_do_not_skip_the_tasks_that_a_handler_includes(project: Project) -> None:
    project.write("restart.yml", "- debug: {msg: restarted}")
    play = """
        - hosts: a
          gather_facts: false
          tasks: [{debug: {msg: changed}, changed_when: true, notify: restart, tags: config}]
          handlers: [{name: restart, include_tasks: restart.yml}]
    """
    assert project.play(play, tags=["config"]).messages("a") == ["changed", "restarted"]
