"""A keyword that renders to `omit` has the same effect as one that is not written."""

import json
import threading
from typing import Any

import pytest

from provision.errors import PlaybookError, Unreachable
from provision.runner.events import HostFinished, ItemFinished, PlayStarted
from tests import omitted_keywords
from tests.omitted_keywords import INHERITED, OMIT, generate, inherits, layouts_of
from tests.unit.runner.harness import Project
from tests.unit.runner.local_sessions import LocalSessions

PING = {"ping": {"data": "changes"}}
FAILS = {"ping": {"data": "fails"}}
PROBES: dict[str, dict[str, Any]] = {
    "any_errors_fatal": FAILS,
    "ignore_errors": FAILS,
    "ignore_unreachable": {"ping": {"data": "disconnects"}},
    "delegate_facts": {"set_fact": {"marked": True}, "delegate_to": "c"},
    "throttle": {"command": "true"},
    **{f"become_{name}": PING | {"become": True} for name in ("exe", "flags", "method", "user")},
}
"""The task on which a keyword has an effect, if that is not PING."""
LAST_PLAY = {
    "hosts": "all",
    "gather_facts": False,
    "tasks": [{"debug": {"msg": "{{ marked is defined }}"}}],
}


def effects(project: Project, play: dict[str, Any], **options: Any) -> list[Any]:
    """Run a play, and return what the nodes were asked and what was reported."""
    in_parallel = set()

    def answer(target, request):
        data = request.args.get("data")
        if request.module == "command":
            in_parallel.add(threading.current_thread() is not threading.main_thread())
        if data == "disconnects":
            raise Unreachable("connection lost", host=target.name)
        if data == "fails" and target.name == "a":
            return {"failed": True, "msg": "failed"}
        return {"changed": True, "finished": True, "ansible_job_id": "1"}

    run = project.play(json.dumps([play, LAST_PLAY]), sessions=LocalSessions(answer), **options)
    requests = [
        (
            target,
            become,
            call.args,
            call.check,
            call.diff,
            call.env,
            call.timeout,
            call.job_directory,
        )
        for target, become, call in run.sessions.requests
    ]
    results = [(event.host, event.status, event.result) for event in run.of(HostFinished)]
    labels = [(event.host, event.label) for event in run.of(ItemFinished)]
    titles = [*run.titles(), *(event.name for event in run.of(PlayStarted))]
    unordered = [sorted(map(repr, part)) for part in (requests, results, labels)]
    return [*unordered, titles, run.recap, in_parallel]


def of_task(project: Project, task: dict[str, Any], **options: Any) -> list[Any]:
    return effects(project, generate("x", ("task",), {}, {}, task).play, **options)


def test_every_keyword_is_tested_or_cannot_be_omitted() -> None:
    assert omitted_keywords.unclassified() == set()


@pytest.mark.parametrize("keyword", INHERITED)
def test_omit_inherits_from_the_next_level(project: Project, keyword: str) -> None:
    def run(layout, outer, inner):
        play, files = generate("x", layout, outer, inner, PROBES.get(keyword, PING))
        for name, content in files.items():
            project.write(name, json.dumps(content))
        return effects(project, play, skip_tags=["outer"])

    outer = {keyword: INHERITED[keyword]}
    layouts = list(layouts_of(keyword))
    assert run(layouts[0], outer, {}) != run(layouts[0], {}, {}), "the probe shows no effect"
    for layout in layouts:
        expected = run(layout, outer if inherits(keyword, layout) else {}, {})
        assert run(layout, outer, {keyword: OMIT}) == expected, layout


@pytest.mark.parametrize("keyword", INHERITED)
def test_omit_at_all_levels_leaves_the_choice_to_the_options(project: Project, keyword) -> None:
    options = {"check": True, "diff": True, "become": True, "any_errors_fatal": True}
    options |= {"become_user": "cli", "become_method": "su", "remote_user": "cli"}
    options |= {"task_timeout": 9, "no_log": keyword == "no_log", "skip_tags": ["tagged"]}
    options |= {"connection": "local" if keyword == "connection" else None}
    task, omitted = PROBES.get(keyword, PING), {keyword: OMIT}
    play = generate("x", ("block", "task"), omitted, omitted, task).play
    assert effects(project, play, **options) == of_task(project, task, **options)
    assert effects(project, play) == of_task(project, task)


@pytest.mark.parametrize("keyword", omitted_keywords.OF_TASKS)
def test_omit_gives_the_default_of_a_task(project: Project, keyword: str) -> None:
    task = {
        "retries": PING | {"until": False, "delay": 0},
        "poll": {"command": "true", "async": 5},
    }.get(keyword, PING | {"timeout": 7})
    assert of_task(project, task | {keyword: OMIT}) == of_task(project, task)


@pytest.mark.parametrize("keyword", omitted_keywords.OF_LOOPS)
def test_omit_gives_the_default_of_loop_control(project: Project, keyword: str) -> None:
    control = {"extended": True} if keyword == "extended_allitems" else {}
    task = PING | {"loop": [1, 2], "loop_control": control}
    omitted = task | {"loop_control": control | {keyword: OMIT}}
    assert of_task(project, omitted) == of_task(project, task)


@pytest.mark.parametrize("keyword", [*omitted_keywords.OF_PLAYS, "tags"])
def test_omit_gives_the_default_of_a_play(project: Project, keyword: str) -> None:
    play = {
        "hosts": "web",
        "tasks": [PING | {"notify": "next", "tags": "one"}, FAILS | {"tags": "one"}],
    }
    play["handlers"] = [PING | {"name": "next"}]
    options = {"force_handlers": True, "strict": True, "tags": ["one"]}
    assert effects(project, play | {keyword: OMIT}, **options) == effects(project, play, **options)


@pytest.mark.parametrize(
    "name",
    [
        *("become", "become_exe", "become_flags", "become_method", "become_user", "connection"),
        *("become_password", "host", "host_key_checking", "password", "pipelining", "port"),
        *("private_key_file", "python_interpreter", "ssh_common_args", "timeout", "user"),
    ],
)
def test_an_omitted_connection_variable_is_not_set(project: Project, name: str) -> None:
    keywords = ("become", "become_exe", "become_flags", "become_user", "port", "remote_user")
    task = PING | {keyword: INHERITED[keyword] for keyword in keywords}
    assert of_task(project, task | {"vars": {f"ansible_{name}": OMIT}}) == of_task(project, task)


def test_connection_variables_show_the_inherited_keywords(project: Project) -> None:
    task = {"debug": {"msg": "{{ ansible_user }} {{ ansible_connection }}"}}
    omitted = {"remote_user": OMIT, "connection": OMIT}
    play = generate("x", ("block", "task"), {"remote_user": "deploy"}, omitted, task).play
    assert project.play(json.dumps([play])).messages("a") == ["deploy ssh"]


def test_each_item_decides_whether_it_inherits(project: Project) -> None:
    task = PING | {"loop": [{"dry": False}, {}, {"dry": False}]}
    inner = {"check_mode": "{{ item.dry | default(omit) }}"}
    play = generate("x", ("block", "task"), {"check_mode": "{{ 1 == 1 }}"}, inner, task).play
    requests = project.play(json.dumps([play]), limit="a").sessions.requests
    assert [request.check for _, _, request in requests] == [False, True, False]


def test_no_request_is_sent_before_its_inherited_keyword_is_known(project: Project) -> None:
    run = project.tasks(
        """
        - {ping: {data: first}, register: login}
        - {ping: {data: second}, register: login}
        - remote_user: "{{ login.ping }}"
          block:
            - {ping: {}, remote_user: "{{ omit }}"}
        - become: true
          become_user: "{{ 'late' if later is defined else 'early' }}"
          block:
            - {ping: {}, register: later}
            - {ping: {}, become_user: "{{ omit }}"}
        """,
        hosts="a",
    )
    assert run.sessions.requests[2][0].user == "second"
    assert [become.user for _, become, _ in run.sessions.requests[-2:]] == ["early", "late"]


def test_the_inherited_template_is_rendered_only_if_it_is_needed(project: Project) -> None:
    outer, inner = {"check_mode": "{{ undefined_name }}"}, {"check_mode": "{{ false }}"}
    play = generate("x", ("block", "task"), outer, inner, PING).play
    assert project.play(json.dumps([play])).exit_code == 0


@pytest.mark.parametrize(
    ("omitted", "written"),
    [
        ({"notify": [OMIT]}, {"notify": []}),
        ({"notify": [OMIT, "restart"]}, {"notify": ["restart"]}),
        ({"tags": [OMIT]}, {}),
        ({"environment": {"OUTER": OMIT}}, {}),
        ({"environment": [OMIT, {"A": "1"}]}, {"environment": {"A": "1"}}),
        ({"module_defaults": {"ping": {"data": OMIT}}}, {}),
        ({"module_defaults": {"ping": OMIT}}, {}),
    ],
    ids=str,
)
def test_an_omitted_entry_is_dropped(project: Project, omitted, written) -> None:
    def run(inner):
        outer = {"notify": "restart", "environment": {"OUTER": "1"}}
        play = generate("x", ("block", "task"), outer, inner, {"ping": {}}).play
        return effects(project, play, tags=["untagged"])

    assert run(omitted) == run(written)


def test_an_import_drops_an_omitted_argument(project: Project) -> None:
    project.write("roles/web/tasks/main.yml", "- debug: {msg: main}")
    arguments = {"name": "web", "tasks_from": OMIT, "allow_duplicates": OMIT}
    assert project.tasks(json.dumps([{"import_role": arguments}] * 2)).messages("a") == ["main"] * 2


@pytest.mark.parametrize("task", [{"import_role": {"name": OMIT}}, {"import_tasks": OMIT}], ids=str)
def test_an_import_needs_its_name(project: Project, task) -> None:
    with pytest.raises(PlaybookError, match="required"):
        project.tasks(json.dumps([task]))
