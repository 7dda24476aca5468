"""when, loop, until, changed_when, failed_when and register work as in ansible-core 2.19."""

from typing import Any

import pytest

from provision.runner.events import ItemFinished, Output, Retrying, Warned
from tests.unit.runner.harness import Project

CASES: dict[str, tuple[str, list[Any]]] = {
    "register is set when skipped": (
        """
        - debug: {msg: "{{ undefined_variable }}"}
          when: false
          register: it
        - debug: {msg: "{{ it.skipped }} {{ it.changed }} {{ it is skipped }}"}
        """,
        ["True False True"],
    ),
    "an undefined loop with a false when is a skip": (
        """
        - debug: {msg: "{{ item }}"}
          loop: "{{ undefined_list }}"
          when: false
          register: it
        - debug: {msg: "{{ it is skipped }}"}
        """,
        [True],
    ),
    "skipped items stay in results": (
        """
        - command: echo {{ item }}
          loop: [1, 2, 3]
          when: item != 2
          register: it
        - debug: {msg: "{{ it.results | map(attribute='skipped', default='ran') | list }}"}
        """,
        [["ran", True, "ran"]],
    ),
    "an empty loop is a skip": (
        """
        - debug: {msg: "{{ item }}"}
          loop: []
          register: it
        - debug: {msg: "{{ it.skipped }} {{ it.results }}"}
        """,
        ["True []"],
    ),
    "until without retries runs four times": (
        """
        - command: "false"
          register: it
          until: it.rc == 0
          delay: 0
          ignore_errors: true
        - debug: {msg: "{{ it.attempts }} {{ it.failed }}"}
        """,
        ["3 True"],
    ),
    "retries without until wait for success": (
        """
        - command: "false"
          register: it
          retries: 1
          delay: 0
          ignore_errors: true
        - debug: {msg: "{{ it.attempts }}"}
        """,
        [1],
    ),
    "changed_when and failed_when judge": (
        """
        - command: echo hi
          register: it
          changed_when: "'no' in it.stdout"
          failed_when: "'hi' in it.stdout"
          ignore_errors: true
        - debug: {msg: "{{ it.changed }} {{ it.failed }} {{ it.failed_when_result }}"}
        """,
        ["False True True"],
    ),
    "failed_when false keeps changed": (
        """
        - command: "false"
          register: it
          failed_when: false
        - debug: {msg: "{{ it.changed }} {{ it.failed }} {{ it.rc }}"}
        """,
        ["True False 1"],
    ),
    "loop_control": (
        """
        - debug: {msg: "{{ x }}{{ n }}{{ ansible_loop.last }}{{ ansible_loop.revindex }}"}
          loop: [p, q]
          loop_control: {loop_var: x, index_var: n, extended: true}
        """,
        ["p0False2", "q1True1"],
    ),
    "with_items flattens one level": (
        """
        - debug: {msg: "{{ item }}"}
          with_items: [[1, 2], 3]
        """,
        [1, 2, 3],
    ),
    "with_dict": (
        """
        - debug: {msg: "{{ item.key }}={{ item.value }}"}
          with_dict: {a: 1, b: 2}
        """,
        ["a=1", "b=2"],
    ),
    "results are data, not templates": (
        """
        - command: printf '%s' '{% raw %}{{ secret }}{% endraw %}'
          register: it
        - debug: {msg: "{{ it.stdout }}"}
        - set_fact: {again: "{{ it.stdout }}"}
        - debug: {msg: "{{ again }}"}
        """,
        ["{{ secret }}", "{{ secret }}"],
    ),
    "omit leaves a parameter out": (
        """
        - command: {cmd: echo hi, chdir: "{{ nowhere | default(omit) }}"}
          register: it
        - debug: {msg: "{{ it.stdout }}"}
        """,
        ["hi"],
    ),
    "check mode skips what cannot foresee, with its keys": (
        """
        - shell: echo hi
          check_mode: true
          register: it
        - debug: {msg: "{{ it is skipped }} {{ it.rc }} [{{ it.stdout }}] {{ it.stdout_lines }}"}
        """,
        ["True 0 [] []"],
    ),
    "environment": (
        """
        - block:
            - shell: echo $ONE $TWO
              environment: {TWO: "{{ 1 + 1 }}"}
              register: it
          environment: {ONE: 1, TWO: x}
        - debug: {msg: "{{ it.stdout }}"}
        """,
        ["1 2"],
    ),
    "module_defaults": (
        """
        - block:
            - command: pwd
              register: it
          module_defaults:
            command: {chdir: /usr}
        - debug: {msg: "{{ it.stdout }}"}
        """,
        ["/usr"],
    ),
}


@pytest.mark.parametrize("name", CASES)
def test_conditions_and_loops_work_as_in_ansible(project: Project, name: str) -> None:
    tasks, expected = CASES[name]
    run = project.tasks(tasks, hosts="a")
    messages = [message for message in run.messages("a") if not isinstance(message, dict)]
    last_messages = messages[-len(expected) :] if expected else messages
    assert last_messages == expected
    assert run.exit_code == 0


def test_retries_are_published(project: Project) -> None:
    run = project.tasks(
        """
        - command: "false"
          register: it
          until: it.rc == 0
          retries: 2
          delay: 0
        """,
        hosts="a",
    )
    assert [(e.attempts, e.retries) for e in run.of(Retrying)] == [(1, 3), (2, 3)]
    assert run.exit_code == 2


def test_when_is_evaluated_for_each_item(project: Project) -> None:
    run = project.tasks("- command: echo {{ item }}\n  loop: [1, 2]\n  when: item == 2", hosts="a")
    assert [(e.label, e.status.value) for e in run.of(ItemFinished)] == [
        ("1", "skipped"),
        ("2", "changed"),
    ]


def test_until_can_use_the_result_of_changed_when(project: Project) -> None:
    run = project.tasks(
        """
        - command: echo x
          register: it
          changed_when: it.attempts | default(1) == 2
          until: it.changed
          retries: 3
          delay: 0
        - debug: {msg: "{{ it.attempts }}"}
        """,
        hosts="a",
    )
    assert run.messages("a") == [2]


def outputs_before_each_item(project: Project, tasks: str) -> list[int]:
    """Return, for each item, how many commands had produced output when the item finished."""
    run = project.tasks(tasks, hosts="a")
    finish_positions = [n for n, e in enumerate(run.events) if isinstance(e, ItemFinished)]
    output_positions = [n for n, e in enumerate(run.events) if isinstance(e, Output)]
    assert run.exit_code == 0
    return [sum(n < end for n in output_positions) for end in finish_positions]


def test_calls_of_independent_items_are_sent_early(project: Project) -> None:
    loop = "- command: echo {{ item }}\n  loop: [1, 2, 3]\n"
    assert outputs_before_each_item(project, loop) == [3, 3, 3]
    assert outputs_before_each_item(project, loop + "  register: it\n") == [3, 3, 3]
    assert outputs_before_each_item(project, loop + "  when: item != 2\n") == [2, 2, 2]


def test_items_that_use_earlier_results_run_one_by_one(project: Project) -> None:
    loop = "- command: echo {{ item }}\n  loop: [1, 2, 3]\n  register: it\n"
    direct_condition = "  when: it is not defined or it.stdout | default('1') != '1'\n"
    assert outputs_before_each_item(project, loop + direct_condition) == [1, 1, 1]
    stop = "{{ it is defined and it.stdout | default('1') == '1' }}"
    indirect_condition = f'  vars: {{stop: "{stop}"}}\n  when: not stop\n'
    assert outputs_before_each_item(project, loop + indirect_condition)[:2] == [1, 1]


def test_braces_around_a_condition_cause_one_warning_for_all_hosts(project: Project) -> None:
    recorded = project.tasks("""
        - {debug: {}, when: "{{ 2 > 1 }}"}
        - {debug: {}, when: "{{ rule }}", vars: {rule: 2 > 1}}
        - {assert: {that: "{{ rules }}"}, vars: {rules: ["{{ 2 > 1 }}", "{{ 3 > 1 }}"]}}
        """)
    assert [event.location.line for event in recorded.of(Warned) if event.deprecation] == [5, 7, 7]
    assert len(recorded.results("a")[-1]["deprecations"]) == 1


def test_assert_renders_no_condition_after_a_false_one(project: Project) -> None:
    recorded = project.tasks("- assert: {that: [port is defined, '{{ port > 0 }}'], msg: no port}")
    assert recorded.results("a")[0]["msg"] == "no port"


def test_assert_refuses_an_empty_condition(project: Project) -> None:
    recorded = project.tasks("- assert: '{{ dict(that=none) }}'", "a")
    assert "Empty conditional" in recorded.results("a")[0]["msg"]


def test_assert_refuses_null_in_a_list(project: Project) -> None:
    recorded = project.tasks("- assert: {that: [true, null]}", "a")
    assert "Empty conditional" in recorded.results("a")[0]["msg"]
