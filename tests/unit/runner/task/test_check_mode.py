"""Check mode continues although it does not know the output of commands."""

from tests.unit.runner.harness import Project, Recorded

COMMAND = """
- command: echo '{"a":[1]}'
  register: r
"""


def check(project: Project, tasks: str) -> Recorded:
    return project.tasks(COMMAND + tasks, hosts="a", check=True)


def test_a_skipped_command_returns_empty_values(project: Project) -> None:
    run = check(
        project,
        """
- debug: {msg: "{{ r.rc }} {{ r.stdout }}{{ r.stderr }} {{ r.stdout_lines }}"}
  when: r.rc == 0 and r.stdout != 'x'
""",
    )
    assert run.messages("a") == ["0  []"]


def test_tasks_that_fail_because_of_a_skipped_command_are_skipped(project: Project) -> None:
    run = check(
        project,
        """
- set_fact: {parsed: "{{ r.stdout | from_json }}"}
- debug: {msg: "{{ parsed.a[0] }}"}
- debug: {msg: never}
  when: (r.stdout | from_json).a
- debug: {msg: "{{ item }}"}
  loop: "{{ parsed.a }}"
- wait_for: {port: "{{ r.stdout_lines[0] }}"}
- assert: {that: "'a' in r.stdout"}
- fail: {msg: it is not there}
  when: "'a' not in r.stdout"
- debug: {msg: end}
""",
    )
    assert run.exit_code == 0
    assert run.messages("a")[-1] == "end"
    assert run.recap["a"].skipped == 8
    reasons = [str(result.get("msg")) for result in run.results("a")]
    assert "check mode does not know 'r', which this task uses" in reasons[1]
    assert "check mode does not know 'parsed'" in reasons[2]


def test_other_errors_still_fail_in_check_mode(project: Project) -> None:
    for task in ("- debug: {msg: '{{ nope }}'}", "- fail:\n", "- assert: {that: 1 == 2}"):
        assert check(project, task).exit_code == 2


def test_a_variable_is_known_again_after_a_later_task_sets_it(project: Project) -> None:
    tasks = "- stat: {path: /}\n  register: r\n- debug: {msg: '{{ r.stdout }}'}"
    assert check(project, tasks).exit_code == 2


def test_results_of_tasks_skipped_by_a_condition_are_known(project: Project) -> None:
    """The task would be skipped outside of check mode, too."""
    tasks = "- command: x\n  when: false\n  register: r\n- debug: {msg: '{{ r.stdout }}'}"
    assert check(project, tasks).exit_code == 2


def test_check_mode_does_not_retry(project: Project) -> None:
    run = project.tasks(
        "- command: x\n  register: r\n  until: r.stdout == 'up'\n  delay: 1000",
        hosts="a",
        check=True,
    )
    assert (run.exit_code, run.recap["a"].skipped) == (0, 1)
