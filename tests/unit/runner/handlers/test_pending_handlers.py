"""If a run fails before its notified handlers, the next run executes them."""

import json
from pathlib import Path
from typing import Any

from provision.runner.events import Warned
from provision.runner.handlers.pending import PendingHandlers
from tests.unit.runner.harness import Project, Recorded

PLAY = """
- name: web
  hosts: all
  gather_facts: false
  handlers:
    - name: restart
      debug: {msg: restarted}
    - name: second
      debug: {msg: second ran}
      failed_when: second_fails | default(false) and inventory_hostname == 'a'
    - name: of topic
      listen: topic
      debug: {msg: topic ran}
  pre_tasks:
    - debug: {msg: before}
  tasks:
    - command: "true"
      changed_when: change | default(true)
      notify: [restart, second, topic]
    - debug: {msg: working}
      failed_when: broken | default(false) and inventory_hostname == 'a'
"""


def run(project: Project, **options: Any) -> Recorded:
    variables = {"change": False, **options.pop("extra", {})}
    return project.play(
        options.pop("play", PLAY),
        pending_handlers=journal(project),
        extra_vars=variables,
        **options,
    )


def journal(project: Project) -> Path:
    return project.folder / ".provision" / "handlers" / "x.jsonl"


def fail(project: Project, **extra: Any) -> Recorded:
    return run(project, extra={"change": True, "broken": True, **extra})


def test_pending_handlers_run_once_in_the_next_run(project: Project) -> None:
    first = fail(project)
    assert first.exit_code == 2
    assert "restarted" not in first.messages("a") and "restarted" in first.messages("b")
    warning = first.of(Warned)[-1].message
    assert "restart, second, topic [a]" in warning and "--no-resume-handlers" in warning

    second = run(project)
    assert second.exit_code == 0
    assert second.messages("a") == ["before", "working", "restarted", "second ran", "topic ran"]
    assert second.messages("b") == ["before", "working"]
    assert "[a]" in second.of(Warned)[0].message
    assert not journal(project).parent.parent.exists()

    assert run(project).messages("a") == ["before", "working"]


def test_other_plays_ignore_pending_handlers(project: Project) -> None:
    fail(project)
    other = run(project, play=PLAY.replace("name: web", "name: other"))
    assert other.exit_code == 0
    assert not other.of(Warned)
    assert "restarted" in run(project).messages("a")


def test_pending_handlers_survive_a_second_failure(project: Project) -> None:
    fail(project)
    assert "restarted" not in run(project, extra={"broken": True}).messages("a")
    assert "restarted" in run(project).messages("a")


def test_pending_handlers_can_be_discarded(project: Project) -> None:
    fail(project)
    assert "restarted" not in run(project, resume_handlers=False).messages("a")
    assert "restarted" not in run(project).messages("a")


def test_check_mode_shows_and_keeps_pending_handlers(project: Project) -> None:
    fail(project)
    assert "restarted" in run(project, check=True).messages("a")
    assert "restarted" in run(project).messages("a")


def test_a_failed_handler_and_later_ones_stay_pending(
    project: Project,
) -> None:
    first = run(project, extra={"change": True, "second_fails": True})
    assert first.messages("a") == ["before", "working", "restarted"]
    assert run(project).messages("a") == ["before", "working", "second ran", "topic ran"]


def test_pending_handlers_of_hosts_outside_the_limit_are_kept(project: Project) -> None:
    fail(project)
    run(project, limit="b")
    assert "restarted" in run(project).messages("a")


def test_end_host_discards_notifications(project: Project) -> None:
    play_with_end_host = PLAY + "    - meta: end_host\n"
    run(project, play=play_with_end_host, extra={"change": True})
    assert not journal(project).exists()
    assert run(project, play=play_with_end_host).messages("a") == ["before", "working"]


def test_notifications_are_saved_before_the_next_task(project: Project) -> None:
    """The file is complete before the next task begins, in case the controller is killed."""
    copy = f"cp {journal(project)} {project.folder}/seen-{{{{ inventory_hostname }}}}"
    play_with_copy = PLAY + f"    - command: {copy}\n"
    run(project, play=play_with_copy, extra={"change": True})
    pending = PendingHandlers(project.folder / "seen-a")
    (play,) = {play for play, _ in pending.names()}
    assert pending.resume(play, "a") == {-2: ["restart", "second", "topic"]}


def test_unreadable_lines_are_skipped(tmp_path: Path) -> None:
    file = tmp_path / "x.jsonl"
    file.write_text(
        '{"play": "p", "host": "a", "notified": {"-2": ["one"]}}\n'
        '[1]\n{"play": "p"}\n{"play": "p", "host": "b", "notified": 3}\n{"play": "p", "ho'
    )
    assert PendingHandlers(file).names() == {("p", "a"): ["one"]}


def test_a_file_that_cannot_be_written_causes_a_warning(project: Project) -> None:
    (project.folder / ".provision").write_text("a file, not a folder")
    recorded = run(project, extra={"change": True})
    assert recorded.exit_code == 0
    assert any("cannot save notified handlers" in event.message for event in recorded.of(Warned))


def test_an_earlier_play_with_the_same_name_keeps_pending_handlers(project: Project) -> None:
    plays = "- {name: web, hosts: all, gather_facts: false, tasks: [debug: {}]}" + PLAY
    run(project, play=plays, extra={"change": True, "broken": True})
    assert "restart" in run(project, play=plays).titles()


def test_a_kill_between_handlers_leaves_only_those_that_have_not_run(project: Project) -> None:
    snapshot = journal(project).with_name("snapshot")
    copy = f"command: cp '{journal(project)}' '{snapshot}'"
    run(project, play=PLAY.replace("debug: {msg: second ran}", copy), extra={"change": True})
    pending = PendingHandlers(snapshot).names()
    assert pending
    assert all(names == ["second", "topic"] for names in pending.values())


def test_each_notification_adds_one_name_to_the_file(tmp_path: Path) -> None:
    file = tmp_path / "pending"
    pending = PendingHandlers(file)
    for name in ("first", "second", "third"):
        pending.add("play", "a", -1, [name])
    pending.remove("play", "a", -1, ["second"])
    assert file.read_text().count("first") == 1
    assert PendingHandlers(file).resume("play", "a") == {-1: ["first", "third"]}
    pending.close()
    assert json.loads(file.read_text())["notified"] == {"-1": ["first", "third"]}
