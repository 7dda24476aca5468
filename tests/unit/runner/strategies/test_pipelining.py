"""Tasks that are sent early need fewer round trips and have the same effect."""

import itertools
from typing import Any

import pytest

from provision.transport.session import Request
from provision.transport.target import Become, Target
from tests.unit.runner.harness import Project, Recorded
from tests.unit.runner.local_sessions import LocalSessions


def chains(run: Recorded, host: str = "a") -> list[list[str]]:
    """Return the paths in a host's calls, with one list per group that was sent together."""
    calls = [
        (request.chain, str(request.args.get("path") or request.args.get("dest")))
        for target, _, request in run.sessions.requests
        if target.name == host
    ]
    return [[path for _, path in group] for _, group in itertools.groupby(calls, lambda c: c[0])]


def accepting(**failing: bool) -> LocalSessions:
    """Return sessions on which all calls succeed except for those with the given paths."""

    def hook(target: Target, request: Request) -> dict[str, Any]:
        path = str(request.args.get("path") or request.args.get("dest"))
        if failing.get(path):
            return {"failed": True, "msg": "it does not work"}
        return {"changed": False, "stat": {"exists": True, "path": path}}

    return LocalSessions(hook)


def test_independent_tasks_are_sent_together(project: Project) -> None:
    run = project.tasks(
        """
        - file: {path: one, state: touch}
        - copy: {dest: two, content: x}
        - stat: {path: three}
        """,
        sessions=accepting(),
    )
    assert chains(run) == [["one", "two", "three"]] == chains(run, "c")


def test_tasks_wait_for_results_that_they_use(project: Project) -> None:
    run = project.tasks(
        """
        - stat: {path: one}
          register: first
        - file: {path: two, state: touch}
        - file: {path: three, state: touch}
          when: first.stat.exists
        - copy: {dest: four, content: "{{ behind }}"}
          vars: {behind: "{{ first.stat.path }}"}
        - stat: {path: five}
          register: later
        - copy: {dest: six, content: "{{ lookup('vars', 'later').stat.path }}"}
        """,
        sessions=accepting(),
    )
    assert chains(run) == [["one", "two"], ["three", "four", "five"], ["six"]]


def test_tasks_wait_for_results_that_their_template_files_use(project: Project) -> None:
    project.write("t.j2", "{{ found.stat.path }}\n")
    run = project.tasks(
        """
        - stat: {path: one}
          register: found
        - template: {src: t.j2, dest: two}
        """,
        sessions=accepting(),
    )
    assert chains(run) == [["one"], ["two"]]
    blobs = [r.blob for t, _, r in run.sessions.requests if r.module == "copy"]
    assert blobs == [b"one\n"] * 3


def test_commands_wait_for_all_hosts(project: Project) -> None:
    run = project.tasks(
        """
        - file: {path: one, state: touch}
        - command: "true"
        - file: {path: two, state: touch}
        """,
        sessions=accepting(),
    )
    order = [(target.name, request.module) for target, _, request in run.sessions.requests]
    assert [module for _, module in order] == ["file"] * 3 + ["command"] * 3 + ["file"] * 3


def test_a_failure_drops_later_tasks_that_were_already_sent(project: Project) -> None:
    run = project.tasks(
        """
        - file: {path: one, state: touch}
        - file: {path: two, state: touch}
        - file: {path: three, state: touch}
        """,
        sessions=accepting(two=True),
    )
    assert run.exit_code == 2
    assert chains(run) == [["one", "two"]]
    assert [r.get("failed") for r in run.results("a")] == [False, True]


def test_dropped_tasks_are_sent_again_after_an_ignored_error(project: Project) -> None:
    run = project.tasks(
        """
        - file: {path: one, state: touch}
        - file: {path: two, state: touch}
          ignore_errors: true
        - file: {path: three, state: touch}
        """,
        sessions=accepting(two=True),
    )
    assert run.exit_code == 0
    assert chains(run) == [["one", "two"], ["three"]]


def test_dropped_tasks_are_replaced_by_the_rescue(project: Project) -> None:
    run = project.tasks(
        """
        - block:
            - file: {path: one, state: touch}
            - file: {path: two, state: touch}
            - file: {path: never, state: touch}
          rescue:
            - file: {path: rescued, state: touch}
        - file: {path: after, state: touch}
        """,
        sessions=accepting(two=True),
    )
    assert run.exit_code == 0
    assert chains(run) == [["one", "two"], ["rescued"], ["after"]]


@pytest.mark.parametrize(
    "keywords",
    [
        "failed_when: [\"'x' in (undefined_name | default('x'))\"]",
        "any_errors_fatal: true",
        "run_once: true",
        "throttle: 1",
        "delegate_to: c",
        "until: true",
        "loop: [1, 2]",
        'ignore_errors: false\n          changed_when: "false or nothing_like_it"',
    ],
)
def test_tasks_are_not_sent_past_keywords_that_need_the_controller(
    project: Project, keywords: str
) -> None:
    run = project.tasks(
        f"""
        - file: {{path: one, state: touch}}
          {keywords}
        - file: {{path: two, state: touch}}
        """,
        sessions=accepting(),
    )
    assert ["one", "two"] not in chains(run)


def test_tasks_are_sent_past_skipped_tasks(project: Project) -> None:
    run = project.tasks(
        """
        - file: {path: one, state: touch}
        - file: {path: two, state: touch}
          when: inventory_hostname == 'b'
        - file: {path: three, state: touch}
        """,
        sessions=accepting(),
    )
    assert chains(run, "a") == [["one", "three"]]
    assert chains(run, "b") == [["one", "two", "three"]]
    assert run.recap["a"].skipped == 1


def test_tasks_of_different_users_are_sent_separately(project: Project) -> None:
    run = project.tasks(
        """
        - file: {path: one, state: touch}
        - file: {path: two, state: touch}
          become: true
          become_user: nobody
        """,
        sessions=accepting(),
    )
    assert chains(run) == [["one"], ["two"]]


def test_another_users_agent_starts_only_after_earlier_replies(project: Project) -> None:
    sessions = accepting(one=True)
    users: list[str] = []
    get = sessions.get

    def recording_get(target: Target, become: Become | None = None) -> Any:
        users.append(become.user if become else "login")
        return get(target, become)

    sessions.get = recording_get  # type: ignore[method-assign]
    project.tasks(
        """
        - file: {path: one, state: touch}
        - {ping: {}, become: true, become_user: nobody}
        """,
        sessions=sessions,
    )
    assert set(users) == {"login"}


def test_a_variable_turns_pipelining_off(project: Project) -> None:
    run = project.tasks(
        """
        - file: {path: one, state: touch}
        - file: {path: two, state: touch}
        """,
        sessions=accepting(),
        extra_vars={"ansible_pipelining": False},
    )
    order = [str(request.args["path"]) for _, _, request in run.sessions.requests]
    assert order == ["one"] * 3 + ["two"] * 3


def test_an_unreachable_host_is_tried_once(project: Project) -> None:
    sessions = LocalSessions(hook=lambda t, r: {"changed": False}, down=("b",))
    attempts: list[str] = []
    get = sessions.get

    def recording_get(target: Target, become: Become | None = None) -> Any:
        attempts.append(target.name)
        return get(target, become)

    sessions.get = recording_get  # type: ignore[method-assign]
    run = project.tasks(
        """
        - file: {path: one, state: touch}
        - file: {path: two, state: touch}
        """,
        sessions=sessions,
    )
    assert run.exit_code == 4
    assert attempts.count("b") == 1
    assert run.recap["b"].unreachable == 1
    assert run.recap["a"].ok == 2


def test_tasks_wait_for_results_in_conditions_of_variables(project: Project) -> None:
    """The task refers to the registered result only through another variable."""
    run = project.play(f"""
        - hosts: a
          gather_facts: false
          vars: {{missing: not found.stat.exists, path: "{project.folder}/new"}}
          tasks:
            - stat: {{path: "{{{{ path }}}}"}}
              register: found
            - command: "true"
            - copy: {{content: x, dest: "{{{{ path }}}}"}}
            - stat: {{path: "{{{{ path }}}}"}}
              register: found
            - copy: {{content: x, dest: "{{{{ path }}}}2"}}
              when: "{{{{ missing }}}}"
    """)
    assert run.exit_code == 0
    assert not (project.folder / "new2").exists()


@pytest.mark.parametrize(
    "keyword", ["environment: {X: %s}", "module_defaults: {shell: {stdin: %s}}"]
)
def test_keywords_of_a_loop_see_the_previous_result(project: Project, keyword: str) -> None:
    keyword %= "'{{ previous.stdout | default(0) }}'"
    recorded = project.tasks(
        f"""
        - shell: test -n "$X" || read X; echo $((X + 1))
          loop: [1, 2]
          register: previous
          {keyword}
        """,
        hosts="a",
    )
    assert [item["stdout"] for item in recorded.results("a")[0]["results"]] == ["1", "2"]


def test_a_local_task_reads_its_source_after_earlier_tasks(project: Project) -> None:
    first, second = project.write("first", "old"), project.folder / "second"
    tasks = f"- copy: {{content: new, dest: {first}}}\n- copy: {{src: {first}, dest: {second}}}"
    project.tasks(tasks, "a", inventory="a ansible_connection=local")
    assert second.read_text() == "new"
