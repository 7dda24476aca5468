"""Events contain no secrets, but registered results do."""

import json
import os
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from provision import report
from provision.report.console import make_console
from provision.report.json_reports import as_object
from provision.runner.censor import Censor
from provision.runner.events import Event, HostFinished, ItemFinished, RunFinished, Subscriber
from provision.runner.masking import HIDDEN, all_text, hide_values, hide_with
from provision.runner.private_values import spellings
from provision.runner.run_secrets import RunSecrets
from tests import forked
from tests.unit.report.support import Terminal
from tests.unit.runner.harness import Project, Recorded
from tests.unit.runner.local_sessions import LocalSessions


def events_text(events: list[Event]) -> str:
    return json.dumps([as_object(event) for event in events])


def test_no_log_hides_results_items_labels_and_output(project: Project) -> None:
    run = project.tasks(
        """
        - command: echo {{ item }}
          loop: [tops3cret]
          no_log: true
          register: it
        - debug: {msg: "{{ it.results[0].stdout | length }}"}
        """,
        hosts="a",
    )
    assert "tops3cret" not in events_text(run.events)
    assert run.messages("a") == [9]
    assert run.of(ItemFinished)[0].label == "(censored due to no_log)"
    assert "no_log" in run.of(HostFinished)[0].result["censored"]


def test_no_log_hides_errors(project: Project) -> None:
    run = project.tasks(
        """
        - command: sh -c 'echo tops3cret >&2; exit 1'
          no_log: true
        """,
        hosts="a",
    )
    assert "tops3cret" not in events_text(run.events)
    assert run.exit_code == 2


def reports_text(run: Recorded, folder: Path) -> str:
    """Return the output of the console with -vvv and the contents of all report files."""
    terminal = Terminal()
    files = {
        folder / "junit.xml": report.junit,
        folder / "events.json": report.json_lines,
        folder / "page.html": report.html,
    }
    with ExitStack() as stack:
        subscribers: list[Subscriber] = [make_console(terminal, verbosity=3)]
        subscribers += [stack.enter_context(make(file)) for file, make in files.items()]
        for event in run.events:
            for subscriber in subscribers:
                subscriber(event)
    return "\n".join([terminal.getvalue(), *(file.read_text() for file in files)])


@pytest.mark.parametrize(
    ("no_log", "default"),
    [
        ("no_log: true", False),
        ("no_log: '{{ hide }}'", False),
        ("no_log: '{{ no_such_variable }}'", False),
        ("become: false", True),
    ],
)
@pytest.mark.parametrize("task", ["command: echo tops3cret", "command: echo {{ tops3cret }}"])
def test_no_report_shows_the_source_of_a_failed_task_with_no_log(
    project: Project, tmp_path: Path, task: str, no_log: str, default: bool
) -> None:
    run = project.tasks(
        f"""
        - {task}
          {no_log}
          failed_when: true
          ignore_errors: true
        - {{name: before, command: "false", ignore_errors: true, no_log: false}}
        - {task}
          vars: {{hide: true}}
          failed_when: true
          {no_log}
        """,
        hosts="a",
        extra_vars={"hide": True},
        **({"no_log": True} if default else {}),
    )
    assert run.exit_code == 2
    text = reports_text(run, tmp_path)
    assert "FAILED!" in text
    assert "tops3cret" not in text


def test_a_location_in_a_result_shows_no_file_of_the_controller(
    project: Project, tmp_path: Path
) -> None:
    secret = tmp_path / "shadow"
    secret.write_text("root:tops3cret\n")

    def hook(target: object, request: object) -> dict[str, Any]:
        return {"failed": True, "msg": "no", "location": f"{secret}:1:1"}

    run = project.tasks("- command: echo", hosts="a", sessions=LocalSessions(hook))
    text = reports_text(run, tmp_path)
    assert f"{secret}:1:1" in text
    assert "tops3cret" not in text


def test_values_of_secret_parameters_are_hidden(project: Project) -> None:
    def hook(target: object, request: Any) -> dict[str, Any] | None:
        return {"changed": False, "echo": f"token={request.args['token']}", "deep": [{"x": "s3"}]}

    run = project.tasks(
        "- consul_kv: {key: k, value: v, token: s3}\n  register: it\n"
        "- debug: {msg: '{{ it.echo | length }}'}",
        hosts="a",
        sessions=LocalSessions(hook),
        verbosity=3,
    )
    first = run.of(HostFinished)[0].result
    assert first["invocation"]["module_args"]["token"] == "********"
    assert first["echo"] == "token=********"
    assert first["deep"] == [{"x": "********"}]
    assert run.messages("a") == [8]


@given(
    st.lists(st.text("abc", min_size=1, max_size=4), min_size=1, max_size=4),
    st.recursive(
        st.text("abc", max_size=8) | st.integers() | st.none(),
        lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text("abc"), inner),
    ),
)
def test_secrets_are_hidden_at_any_depth(secrets: list[str], value: Any) -> None:
    text = json.dumps(hide_values(value, secrets))
    assert not any(secret in text.replace("null", "") for secret in secrets)


def test_verbose_results_show_arguments_of_modules(project: Project) -> None:
    run = project.tasks(
        "- debug: {msg: x}\n- ping:\n",
        hosts="a,b",
        sessions=LocalSessions(down=("b",)),
        verbosity=3,
    )
    assert ["invocation" in result for result in run.results("a")] == [False, True]
    assert "invocation" not in run.results("b")[-1]


def test_a_secret_that_a_module_reports_is_hidden_for_the_rest_of_the_run(project: Project) -> None:
    """The module answers as those of ansible-core 2.22 do."""
    key = 'first "line"\nsecond line'
    answer = {"key": key, "pin": 4711, "_ansible_new_secrets": [key, "4711"]}
    project.write("library/sign_in", f"#!/bin/sh\ncat <<'END'\n{json.dumps(answer)}\nEND\n")
    run = project.play("""
        - hosts: a
          gather_facts: false
          tasks:
            - {sign_in: {}, register: login}
        - hosts: b
          gather_facts: false
          vars: {login: "{{ hostvars.a.login }}"}
          tasks:
            - debug: {msg: "{{ login.key | length }}"}
            - debug: {msg: ["{{ login.pin }}", "{{ login.key | to_json }}"]}
              name: "Use {{ login.pin }}"
            - debug: {msg: "{{ item }}"}
              loop: "{{ login.key.splitlines() }}"
            - set_stats: {data: {pin: "{{ login.pin }}"}}
    """)
    assert run.messages("b") == [len(key), [HIDDEN, f'"{HIDDEN}"'], HIDDEN, HIDDEN]
    assert "Use ********" in run.titles()
    assert run.of(RunFinished)[0].stats == {"": {"pin": HIDDEN}}
    assert "second line" not in events_text(run.events)


def test_a_short_secret_leaves_the_keys_that_reports_read(project: Project) -> None:
    answer = {"failed": True, "msg": "no", "_ansible_new_secrets": ["e", "s"]}
    project.write("library/refuse", f"#!/bin/sh\necho '{json.dumps(answer)}'\n")
    result = project.tasks("- refuse:", hosts="a").results("a")[0]
    assert (result["failed"], result["changed"], result["msg"]) == (True, False, "no")


@pytest.mark.parametrize(("password", "is_secret"), [("hunter2", True), ("'{{ word }}'", False)])
def test_a_source_line_with_a_secret_is_marked(
    project: Project, password: str, is_secret: bool
) -> None:
    run = project.tasks(
        f"- uri: {{url: 'http://example.invalid', url_password: {password}}}",
        hosts="a",
        extra_vars={"word": "hunter2"},
        sessions=LocalSessions(lambda target, request: {"failed": True, "msg": "no"}),
    )
    assert run.of(HostFinished)[0].secret_source is is_secret


@pytest.mark.parametrize("options", [(), ("--strict",)])
@pytest.mark.parametrize(
    "mistake", ["timeout: x", "bogus: 1", "dest: '{{ no }}'", "dest: '{{ 1 + }}'"]
)
def test_an_error_in_the_arguments_does_not_quote_a_secret(tmp_path, mistake, options):
    def output(password):
        task = f"uri: {{url: 'file:///no', url_password: {password}, {mistake}}}"
        (tmp_path / "site.yml").write_text(
            f"- hosts: all\n  gather_facts: no\n  tasks:\n  - {task}"
        )
        arguments = ["play", "site.yml", "-i", "a,", "-c", "local", "-e", "word=w", *options]
        result = forked.run(arguments, cwd=tmp_path, env=os.environ, timeout=100, merge_output=True)
        assert result.returncode in (2, 4)
        return result.stdout

    assert "hunter2" not in output("hunter2")
    assert "url_password" in output("'{{ word }}'")


def test_no_log_shows_the_status_and_only_the_reason_why_a_host_is_unreachable() -> None:
    censor = Censor(3, RunSecrets())
    censor.no_log = True
    assert censor.result({"failed": True, "msg": "secret"}).keys() == {"censored", "failed"}
    assert censor.result({"unreachable": True, "msg": "timed out"})["msg"] == "timed out"


def test_the_arguments_of_a_module_are_shown_without_a_files_content() -> None:
    censor = Censor(3, RunSecrets())
    censor.arguments = {"content": "secret", "dest": "/f"}
    assert censor.result({}) == {"invocation": {"module_args": {"dest": "/f"}}}
    for result in ({"skipped": True}, {"unreachable": True}):
        assert censor.result(result) == result


def test_a_diff_is_shown_only_in_diff_mode_also_in_a_loop() -> None:
    censor, result = (
        Censor(0, RunSecrets()),
        {"diff": "secret", "results": [{"diff": "secret", "rc": 0}]},
    )
    assert censor.result(result) == result
    censor.shows_diff = False
    assert censor.result(result) == {"results": [{"rc": 0}]}


def test_a_secret_number_is_hidden_but_no_other_kind_of_value() -> None:
    assert hide_values([1234, True, None], ["1234", "True", "None"]) == [HIDDEN, True, None]


def test_a_run_hides_all_secrets_that_it_has_learned() -> None:
    secrets = RunSecrets()
    for secret in ("first", " ", "second"):
        secrets.add([secret])
    assert secrets.hide("first second") == f"{HIDDEN} {HIDDEN}"
    assert "}" not in spellings("{\nkey: 1\n}")


@given(
    st.recursive(
        st.none() | st.booleans() | st.integers(0, 13) | st.text("12a\0", max_size=3),
        lambda inner: (
            st.lists(inner, max_size=3)
            | st.tuples(inner)
            | st.dictionaries(st.text("12a", max_size=2) | st.integers(11, 12), inner, max_size=3)
        ),
        max_leaves=4,
    )
)
def test_the_scan_finds_every_secret_that_would_be_hidden(value: Any) -> None:
    def hide(text: str) -> str:
        return text.replace("12", HIDDEN)

    if hide_with(value, hide, hide) != hide_with(value, str, str):
        assert "12" in all_text(value)
    if "12" not in repr(value):
        assert "12" not in all_text(value)
