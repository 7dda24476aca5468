"""--tags and --skip-tags, checked against ansible-core's documentation.

https://docs.ansible.com/ansible/latest/playbook_guide/playbooks_tags.html
"""

from typing import Any

import pytest

from provision.runner.events import Warned
from provision.runner.play.tags import are_selected
from tests.unit.runner.harness import Project

CASES = [
    ("", "", "", True),
    ("x", "", "", True),
    ("never", "", "", False),
    ("never x", "", "", False),
    ("never x", "x", "", True),
    ("never", "never", "", True),
    ("never", "all", "", False),
    ("always", "x", "", True),
    ("always", "x", "always", False),
    ("always", "", "always", False),
    ("always x", "", "x", False),
    ("always never", "x", "", True),
    ("x", "x", "", True),
    ("y", "x", "", False),
    ("", "x", "", False),
    ("x y", "x", "y", False),
    ("x", "tagged", "", True),
    ("", "tagged", "", False),
    ("", "untagged", "", True),
    ("x", "untagged", "", False),
    ("", "", "untagged", False),
    ("x", "", "tagged", False),
    ("always", "", "all", True),
    ("x", "", "all", False),
]


@pytest.mark.parametrize(("own", "only", "skip", "runs"), CASES)
def test_tags_select_tasks_as_in_ansible(own: str, only: str, skip: str, runs: bool) -> None:
    assert are_selected(own.split(), only.split(), skip.split()) is runs


TAGGED = """
- hosts: a
  gather_facts: false
  tasks:
    - debug: {msg: one}
      tags: [config, never]
"""


@pytest.mark.parametrize("options", [{"tags": ["confg"]}, {"skip_tags": ["confg"]}])
def test_an_unknown_tag_causes_a_warning(project: Project, options: dict[str, Any]) -> None:
    (warning,) = project.play(TAGGED, **options).of(Warned)
    assert "no task has the tag 'confg'; did you mean 'config'?" in warning.message


def test_tags_are_not_checked_if_includes_may_contain_them(project: Project) -> None:
    project.write("more.yml", "- debug: {msg: more}\n  tags: inner\n")
    include = "    - include_tasks: more.yml\n      tags: "
    run = project.play(TAGGED + include + "always", tags=["inner"])
    assert (run.messages("a"), run.of(Warned)) == (["more"], [])
    # The include itself does not run.
    assert project.play(TAGGED + include + "config", tags=["inner"]).of(Warned)
