"""Keywords and options that select hosts, such as serial, run_once, throttle and --limit."""

import threading
import time

import pytest

from provision.errors import PlaybookError
from provision.runner.events import HostFinished, NoHosts, PlayStarted, Warned
from tests.unit.runner.harness import Project
from tests.unit.runner.local_sessions import LocalSessions


def test_serial_repeats_its_last_size_and_run_once_applies_per_batch(project: Project) -> None:
    run = project.play("""
        - hosts: all
          gather_facts: false
          serial: [1, 2]
          tasks:
            - command: echo {{ inventory_hostname }}
              run_once: true
              register: it
            - debug: {msg: "{{ it.stdout }} {{ ansible_play_batch }}"}
    """)
    assert [run.messages(host)[0] for host in "abc"] == [
        "a ['a']",
        "b ['b', 'c']",
        "b ['b', 'c']",
    ]


def test_a_batch_without_working_hosts_ends_the_playbook(project: Project) -> None:
    run = project.play("""
        - hosts: all
          gather_facts: false
          serial: 1
          tasks:
            - fail: {msg: x}
              when: inventory_hostname == 'a'
            - debug: {msg: ok}
        - hosts: all
          gather_facts: false
          tasks:
            - debug: {msg: second}
    """)
    assert [run.messages(host) for host in "abc"] == [[], [], []]
    assert run.exit_code == 2


def test_a_failure_of_run_once_fails_every_host(project: Project) -> None:
    run = project.tasks("- fail: {msg: x}\n  run_once: true\n- debug: {msg: never}")
    assert [run.messages(host) for host in "abc"] == [[], [], []]
    assert run.exit_code == 2


@pytest.mark.parametrize(
    ("limit", "remaining"), [(50, ["one lost"]), (66, ["one lost"]), (67, None)]
)
def test_max_fail_percentage_must_be_exceeded(
    project: Project, limit: int, remaining: list[str] | None
) -> None:
    run = project.play(f"""
        - hosts: all
          gather_facts: false
          max_fail_percentage: {limit}
          tasks:
            - fail: {{msg: x}}
              when: inventory_hostname == 'a'
            - debug: {{msg: one lost}}
            - fail: {{msg: y}}
              when: inventory_hostname == 'b'
            - debug: {{msg: two lost}}
    """)
    assert run.messages("c") == (remaining or ["one lost", "two lost"])


def test_delegated_tasks_use_variables_of_their_own_host(project: Project) -> None:
    run = project.tasks(
        """
        - command: echo {{ inventory_hostname }}
          delegate_to: b
          register: it
        - debug: {msg: "{{ it.stdout }}"}
        - set_fact: {there: 1}
          delegate_to: c
          delegate_facts: true
        - set_fact: {here: 1}
          delegate_to: c
        - debug:
            msg: "{{ hostvars.c.there }} {{ there | default('-') }} {{ here }}"
        - command: echo {{ item }}
          delegate_to: "{{ item }}"
          loop: [b, c]
        """,
        hosts="a",
        inventory="a ansible_host=10.0.0.1\nb ansible_host=10.0.0.2 ansible_user=bob\nc\n",
    )
    assert run.messages("a") == ["a", "1 - 1"]
    targets = [target for target, _, request in run.sessions.requests]
    assert [target.name for target in targets] == ["b", "b", "c"]
    assert (targets[0].address, targets[0].user) == ("10.0.0.2", "bob")
    assert next(e.delegate for e in run.of(HostFinished)) == "b"


def test_delegation_to_localhost_needs_no_ssh(project: Project) -> None:
    run = project.tasks("- ping:\n  delegate_to: localhost", hosts="a")
    target = run.sessions.requests[0][0]
    assert (target.name, target.connection) == ("localhost", "local")


def test_throttle_limits_the_number_of_parallel_hosts(project: Project) -> None:
    active_calls, max_active_calls, lock = 0, 0, threading.Lock()

    def hook(target: object, request: object) -> dict[str, object]:
        nonlocal active_calls, max_active_calls
        with lock:
            active_calls += 1
            max_active_calls = max(max_active_calls, active_calls)
        time.sleep(0.02)
        with lock:
            active_calls -= 1
        return {"changed": False}

    project.tasks("- ping:\n  throttle: 2", sessions=LocalSessions(hook))
    assert max_active_calls == 2


def test_later_plays_can_use_add_host_and_group_by(project: Project) -> None:
    run = project.play("""
        - hosts: a,b
          gather_facts: false
          tasks:
            - add_host: {name: new, groups: [made], color: red}
            - group_by: {key: "is_{{ inventory_hostname }}"}
        - hosts: made:is_b
          gather_facts: false
          tasks:
            - debug: {msg: "{{ color | default('none') }} {{ group_names }}"}
    """)
    assert run.messages("new") == ["red ['made']"]
    assert run.messages("b") == ["none ['is_b', 'web']"]
    assert run.messages("a") == []


def test_end_host_and_end_play_skip_remaining_tasks(project: Project) -> None:
    run = project.play("""
        - hosts: all
          gather_facts: false
          tasks:
            - meta: end_host
              when: inventory_hostname == 'b'
            - debug: {msg: one}
            - meta: end_play
            - debug: {msg: two}
        - hosts: all
          gather_facts: false
          tasks:
            - debug: {msg: next play}
    """)
    assert run.messages("a") == ["one", "next play"]
    assert run.messages("b") == ["next play"]
    assert run.exit_code == 0


def test_end_role_only_skips_the_role(project: Project) -> None:
    project.write(
        "roles/r/tasks/main.yml",
        "- debug: {msg: in}\n- meta: end_role\n  when: inventory_hostname == 'a'\n"
        "- debug: {msg: rest}\n",
    )
    run = project.play("""
        - hosts: web
          gather_facts: false
          roles: [r]
          tasks:
            - debug: {msg: after}
            - include_role: {name: r}
            - debug: {msg: end}
    """)
    assert run.messages("a") == ["in", "after", "in", "end"]
    assert run.messages("b") == ["in", "rest", "after", "in", "rest", "end"]


def test_a_play_without_hosts_is_skipped(project: Project) -> None:
    run = project.play("- hosts: nosuch\n  tasks:\n    - debug:\n")
    assert [event.pattern for event in run.of(NoHosts)] == ["nosuch"]
    assert not run.of(PlayStarted)


def test_limit_and_order_apply(project: Project) -> None:
    text = "- hosts: all\n  order: {}\n  gather_facts: false\n  tasks: []\n"
    run = project.play(text.format("reverse_sorted"), limit="web")
    assert run.of(PlayStarted)[0].hosts == ["b", "a"]


@pytest.mark.parametrize("strategy", ["free", "host_pinned"])
def test_hosts_do_not_wait_with_the_free_strategy(project: Project, strategy: str) -> None:
    order: list[tuple[str, str]] = []
    lock = threading.Lock()
    others_done = threading.Event()

    def hook(target: object, request: object) -> dict[str, object]:
        name, data = getattr(target, "name", ""), getattr(request, "args", {})["data"]
        if name == "a" and data == "1":
            assert others_done.wait(20)
        with lock:
            order.append((name, data))
            if {("b", "2"), ("c", "2")} <= set(order):
                others_done.set()
        return {"changed": True}

    run = project.play(
        f"""
        - hosts: all
          strategy: {strategy}
          gather_facts: false
          handlers:
            - name: h
              debug: {{msg: handler}}
          tasks:
            - ping: {{data: 1}}
              notify: h
            - ping: {{data: 2}}
        """,
        sessions=LocalSessions(hook),
    )
    assert order[-2:] == [("a", "1"), ("a", "2")]
    assert [run.messages(host) for host in "abc"] == [["handler"]] * 3


def test_an_unknown_strategy_is_refused(project: Project) -> None:
    with pytest.raises(PlaybookError, match="strategy"):
        project.play("- hosts: all\n  strategy: lineal\n  tasks: []\n")


def test_start_at_task_skips_earlier_tasks(project: Project) -> None:
    run = project.tasks(
        "- name: one\n  debug: {msg: 1}\n- name: two\n  debug: {msg: 2}\n"
        "- name: three\n  debug: {msg: 3}\n",
        start_at_task="two",
    )
    assert [run.messages(host) for host in "abc"] == [[2, 3]] * 3


def test_an_abort_ends_the_run_immediately(project: Project) -> None:
    def hook(target: object, request: object) -> dict[str, object]:
        raise KeyboardInterrupt

    run = project.tasks("- ping:\n- debug: {msg: x}", sessions=LocalSessions(hook))
    assert run.exit_code == 99
    assert "aborted" in run.of(Warned)[-1].message
    assert run.sessions.closed


def test_a_run_with_only_unknown_hosts_fails(project: Project) -> None:
    run = project.play("- hosts: wep\n  tasks:\n    - debug:\n")
    assert run.exit_code == 5
    assert "ignoring: wep" in run.of(Warned)[0].message
    assert "did you mean 'web'?" in run.of(Warned)[0].message


def test_an_unknown_host_causes_one_warning(project: Project) -> None:
    play = "- hosts: web:!mantenance\n  gather_facts: false\n  tasks: []\n"
    run = project.play(play + play)
    assert run.exit_code == 0
    assert len(run.of(Warned)) == 1 and "mantenance" in run.of(Warned)[0].message


def test_a_limit_that_excludes_all_hosts_fails(project: Project) -> None:
    play = "- hosts: web\n  gather_facts: false\n  tasks: []\n"
    assert project.play(play, limit="c").exit_code == 5
    assert project.play(play, limit="a").exit_code == 0


def test_each_batch_is_published_with_its_hosts(project: Project) -> None:
    play = "- hosts: all\n  serial: 2\n  gather_facts: false\n  tasks:\n    - debug:\n"
    assert [event.hosts for event in project.play(play).of(PlayStarted)] == [["a", "b"], ["c"]]


def test_the_free_strategy_asks_once_per_task_with_step(project: Project) -> None:
    answers = ["n", "y"]
    recorded = project.play(
        """
        - hosts: web
          gather_facts: false
          strategy: free
          tasks: [debug: {msg: declined}, debug: {msg: confirmed}]
        """,
        step=lambda title: answers.pop(0),
    )
    assert recorded.messages("a") == recorded.messages("b") == ["confirmed"]
