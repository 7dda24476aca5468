"""Failures: rescue, always, ignore_errors, any_errors_fatal, unreachable hosts.

Expectations were taken from runs of ansible-core 2.19.
"""

import pytest

from provision.errors import ProvisionError
from provision.runner.events import HostFinished, Status, Tally
from tests.unit.runner.harness import Project
from tests.unit.runner.local_sessions import LocalSessions


def test_rescue_clears_the_failure_and_can_read_it(project: Project) -> None:
    run = project.tasks("""
        - block:
            - name: breaks
              command: "false"
              when: inventory_hostname == 'b'
            - debug: {msg: went on}
          rescue:
            - debug: {msg: "{{ ansible_failed_task.name }} {{ ansible_failed_result.rc }}"}
          always:
            - debug: {msg: always}
        - debug: {msg: after}
    """)
    assert run.exit_code == 0
    assert run.messages("a") == ["went on", "always", "after"]
    assert run.messages("b") == ["breaks 1", "always", "after"]
    assert run.recap["b"] == Tally(ok=3, rescued=1)
    assert run.recap["a"] == Tally(ok=3, skipped=1)


def test_inner_always_runs_before_the_outer_rescue(project: Project) -> None:
    run = project.tasks("""
        - block:
            - block:
                - fail: {msg: inner}
              always:
                - debug: {msg: inner always}
            - debug: {msg: never}
          rescue:
            - debug: {msg: "outer {{ ansible_failed_result.msg }}"}
            - fail: {msg: in rescue}
              when: inventory_hostname == 'b'
          always:
            - debug: {msg: outer always}
        - debug: {msg: end}
    """)
    assert run.messages("a") == ["inner always", "outer inner", "outer always", "end"]
    assert run.messages("b") == ["inner always", "outer inner", "outer always"]
    assert run.recap["b"].failed == 1
    assert run.exit_code == 2


def test_failed_hosts_skip_later_plays(project: Project) -> None:
    run = project.play("""
        - hosts: all
          gather_facts: false
          tasks:
            - fail: {msg: x}
              when: inventory_hostname == 'a'
        - hosts: all
          gather_facts: false
          tasks:
            - debug: {msg: second}
    """)
    assert (run.messages("a"), run.messages("b")) == ([], ["second"])
    assert run.exit_code == 2


def test_any_errors_fatal_fails_all_hosts_after_their_rescue(project: Project) -> None:
    run = project.play("""
        - hosts: all
          gather_facts: false
          any_errors_fatal: true
          tasks:
            - block:
                - fail: {msg: x}
                  when: inventory_hostname == 'a'
                - debug: {msg: not reached}
              rescue:
                - debug: {msg: rescue}
              always:
                - debug: {msg: always}
            - debug: {msg: after}
        - hosts: all
          gather_facts: false
          tasks:
            - debug: {msg: second play}
    """)
    assert run.messages("a") == ["rescue", "always", "after", "second play"]
    assert run.messages("b") == ["rescue", "always", "after"]
    assert run.exit_code == 2


def test_ignored_errors_count_as_ok(project: Project) -> None:
    run = project.tasks("""
        - debug: {msg: "{{ nothing_of_that_name }}"}
          ignore_errors: true
          register: it
        - debug: {msg: "{{ it.failed }}"}
    """)
    assert run.recap["a"] == Tally(ok=2, ignored=1)
    assert run.messages("a") == [True]
    first = run.of(HostFinished)[0]
    assert "nothing_of_that_name" in first.result["msg"]
    assert first.result["location"].endswith("play.yml:5:20")


def test_rescue_does_not_apply_to_unreachable_hosts(project: Project) -> None:
    run = project.tasks(
        """
        - block:
            - ping:
          rescue:
            - debug: {msg: rescued}
        - debug: {msg: after}
        """,
        sessions=LocalSessions(down=("b",)),
    )
    assert run.exit_code == 4
    assert run.recap["b"] == Tally(unreachable=1)
    assert (run.messages("a"), run.messages("b")) == (["after"], [])


def test_ignore_unreachable_continues_with_the_next_task(project: Project) -> None:
    run = project.tasks(
        """
        - ping:
          ignore_unreachable: true
        - debug: {msg: after}
        """,
        sessions=LocalSessions(down=("b",)),
    )
    assert run.exit_code == 0
    assert run.recap["b"] == Tally(ok=2, ignored=1)
    assert run.messages("b") == ["after"]


def test_a_bug_in_a_module_only_fails_its_host(project: Project) -> None:
    def hook(target: object, request: object) -> dict[str, object] | None:
        if getattr(target, "name", "") == "b":
            raise RuntimeError("boom")
        return {"changed": False}

    run = project.tasks("- ping:\n- debug: {msg: after}", sessions=LocalSessions(hook))
    assert run.messages("a") == ["after"]
    assert "boom" in run.results("b")[0]["msg"]
    assert "Traceback" in run.results("b")[0]["exception"]
    assert "Traceback" not in run.results("b")[0]["msg"]


def test_a_loop_fails_if_one_item_fails(project: Project) -> None:
    run = project.tasks("""
        - fail: {msg: "{{ item }}"}
          loop: [1, 2]
          when: inventory_hostname == 'a' or item == 1
          register: r
          ignore_errors: true
        - debug: {msg: "{{ r.msg }} {{ r.results | length }} {{ r.failed }}"}
    """)
    assert run.messages("b") == ["One or more items failed 2 True"]
    assert next(e.status for e in run.of(HostFinished) if e.host == "b") is Status.FAILED


def test_invalid_templates_in_keywords_fail_the_host(project: Project) -> None:
    for keyword in ("run_once", "any_errors_fatal", "ignore_errors", "no_log"):
        run = project.tasks(f"- command: 'false'\n  {keyword}: '{{{{ nothing }}}}'")
        assert run.exit_code == 2
        assert all(run.results(host)[0].get("failed") for host in "abc")


def test_an_invalid_throttle_ends_the_run(project: Project) -> None:
    with pytest.raises(ProvisionError, match="throttle"):
        project.tasks("- command: 'false'\n  throttle: '{{ nothing }}'")


def test_ending_the_play_in_always_keeps_the_failure(project: Project) -> None:
    for operation in ("end_host", "end_batch", "end_play"):
        tasks = f"- {{block: [fail: {{}}], always: [meta: {operation}]}}"
        assert project.tasks(tasks, "a").exit_code == 2
