"""Plays: their keywords, sections, and errors."""

from pathlib import Path

import pytest

from provision.located import parse_yaml
from provision.playbook import load_playbook
from provision.playbook.keywords import KEYWORDS, keywords_of
from tests.unit.playbook.support import CATALOG, Write, errors_in, only_error, play_of, tasks_in


def test_all_keywords_of_a_play_are_read(write: Write) -> None:
    write("one.yml", "a: 1")
    write("vars/three.yml", "b: 2")
    play = play_of(
        write(
            "site.yml",
            """
            - name: all of it
              hosts: [web, "!old"]
              become: true
              serial: [1, "30%"]
              strategy: ansible.builtin.free
              order: sorted
              gather_facts: false
              gather_subset: min, network
              max_fail_percentage: 20
              force_handlers: yes
              any_errors_fatal: true
              vars: {a: 1}
              vars_files: [one.yml, [two.yml, three.yml]]
              vars_prompt: [{name: who, prompt: Who?, private: false}]
              collections: [community.docker]
              pre_tasks: [{debug: {msg: 1}}]
              tasks: [{debug: {msg: 2}}]
              post_tasks: [{debug: {msg: 3}}]
              handlers: [{name: h, debug: {msg: 4}, listen: topic}]
            """,
        )
    )
    assert play.name == "all of it"
    assert play.hosts == ["web", "!old"]
    assert play.serial == (1, "30%")
    assert (play.strategy, play.order) == ("free", "sorted")
    assert play.gather_facts is False
    assert play.vars == {"a": 1}
    assert play.vars_files == ("one.yml", ["two.yml", "three.yml"])
    assert play.vars_prompt[0]["name"] == "who"
    assert play.max_fail_percentage == 20
    assert play.force_handlers is True
    sections = [[task.args["msg"] for task in tasks_in(nodes)] for nodes in play.sections]
    assert sections == [[1], [], [2], [3]]
    (task,) = tasks_in(play.sections[2])
    assert task.settings.vars == ()
    assert task.settings.become is True
    assert task.settings.any_errors_fatal is True
    (handler,) = tasks_in(play.handlers)
    assert handler.listen == ("topic",)


def test_a_play_without_a_name_is_named_after_its_hosts(write: Write) -> None:
    assert play_of(write("site.yml", "- hosts: [a, b]")).name == "a,b"


@pytest.mark.parametrize(
    ("text", "says", "hint"),
    [
        ("", "list of plays", ""),
        ("hosts: all", "list of plays", "with '- '"),
        ("- text", "must be a mapping", ""),
        ("- tasks: []", "no hosts", ""),
        ("- debug: {msg: x}", "'debug' is not a valid attribute for a Play", "under tasks:"),
        ("- hosts: all\n  taks: []", "'taks'", "'tasks'"),
        ("- hosts: all\n  when: x", "'when'", "to the tasks inside, or to a block"),
        ("- hosts: all\n  sudo_user: x", "'sudo_user'", "use become_user"),
        ("- hosts: all\n  vars: [a: 1]", "vars must be a mapping", "without '- '"),
        ("- hosts: all\n  become_method: sud", "'sud' is not supported", "'sudo'"),
        ("- hosts: all\n  tasks:\n    - name: x\n       ping:", "YAML", "to the same column"),
        ("- hosts: all\n  name: 'x' and y", "YAML", "around the whole"),
        ("- hosts: all\n  name: x y: z", "YAML", "needs quotes"),
        ("- hosts:", "Hosts list cannot be empty", ""),
        ("- hosts: []", "Hosts list cannot be empty", ""),
        ("- hosts: {a: b}", "hosts must be", ""),
        ("- hosts: all\n  strategy: fre", "'fre' is not supported", "'free'"),
        ("- hosts: all\n  strategy: batch", "'batch' is not supported", "linear"),
        ("- hosts: all\n  order: random", "'random'", ""),
        ("- hosts: all\n  serial: few", "serial", ""),
        (
            "- hosts: all\n  tasks: {debug: }",
            "loading tasks: a mapping should be a list",
            "with '- '",
        ),
        ("- hosts: all\n  roles: web", "roles must be a list", ""),
        ("- hosts: all\n  vars_prompt: [{prompt: x}]", "missing 'name' key", ""),
        ("- hosts: all\n  vars_prompt: [{name: x, color: y}]", "'color'", "supported"),
        ("- hosts: all\n  gather_timeout: soon", "gather_timeout must be a number", ""),
        ("- hosts: all\n  hosts: b", "duplicate", "first given"),
        ("- hosts: all\n  vars: {a: '{{ x'}", "syntax error", "}}"),
    ],
)
def test_errors_have_a_location_and_a_hint(write: Write, text: str, says: str, hint: str) -> None:
    error = only_error(write("site.yml", text))
    assert says in error.message
    assert hint in (error.hint or "")
    assert error.at is not None


def test_errors_of_a_play_and_its_tasks_are_reported_together(write: Write) -> None:
    path = write(
        "site.yml",
        """
        - hosts: all
          become: perhaps
          taks: []
          tasks: [{nope: }]
          handlers: [{block: [{block: [{debug: }]}]}]
        - hosts: all
          roles: [absent]
        """,
    )
    lines = sorted(error.at.line for error in errors_in(path) if error.at)
    assert lines == [2, 3, 4, 5, 7]


def test_a_missing_playbook_is_an_error(write: Write) -> None:
    path = write("site.yml", "").with_name("absent.yml")
    error = only_error(path)
    assert "cannot read" in error.message
    assert error.exit_code == 4


def test_the_caller_can_supply_the_function_that_reads_files(write: Write) -> None:
    path = write("site.yml", "encrypted, say")

    def read(path: Path) -> object:
        return parse_yaml("- hosts: hidden", str(path))

    (play,) = load_playbook(path, CATALOG, read=read).plays
    assert play.hosts == "hidden"


def test_each_keyword_has_a_description() -> None:
    for keyword in KEYWORDS:
        assert keyword.doc.endswith(".")
        assert keyword.levels
    assert "listen" not in keywords_of("task")
    assert "listen" in keywords_of("handler")


def test_user_is_an_alias_for_remote_user(write: Write) -> None:
    play = play_of(write("site.yml", "- hosts: all\n  user: bob\n  tasks: [{debug: }]"))
    assert play.settings.remote_user == "bob"


def test_keywords_without_a_value_are_ignored(write: Write) -> None:
    tasks = "  tasks:\n    - debug:\n      loop:\n      when:"
    text = f"- hosts: all\n  name:\n  become:\n  order:\n{tasks}"
    play = play_of(write("site.yml", text))
    assert (play.name, play.order, play.settings.become) == ("all", "inventory", None)
    (task,) = tasks_in(play.sections[2])
    assert task.loop is None
    assert task.settings.when == ()


def test_extra_vars_choose_the_vars_file_for_imports(write: Write) -> None:
    for env in ("dev", "prod"):
        write(f"{env}.yml", f"steps: {env}_steps")
        write(f"{env}_steps.yml", f"- {{name: {env}, debug: }}")
    path = write(
        "site.yml",
        "- {hosts: all, vars: {env: dev}, vars_files: ['{{ env }}.yml'],"
        " tasks: [import_tasks: '{{ steps }}.yml']}",
    )
    (play,) = load_playbook(path, CATALOG, extra_vars={"env": "prod"}).plays
    assert tasks_in(play.sections[2])[0].name == "prod"
