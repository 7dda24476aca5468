"""The runner resolves and checks the arguments and settings of a task before it runs."""

from __future__ import annotations

import pytest

from provision.errors import PlaybookError
from tests.unit.runner.harness import Project


def test_arguments_can_be_omitted_as_a_whole(project: Project) -> None:
    run = project.tasks(
        """
        - debug:
          args: "{{ nothing | default(omit) }}"
    """,
        hosts="a",
    )
    assert run.messages("a") == ["Hello world!"]


def test_parameters_cannot_have_internal_names(project: Project) -> None:
    with pytest.raises(PlaybookError, match="reserved for internal use"):
        project.tasks("- set_fact: {_ansible_no_log: false}")


def test_an_undefined_limit_of_open_files_fails_only_modules(project: Project) -> None:
    recorded = project.tasks("""
        - {debug: {msg: hi}, vars: &limit {ansible_python_module_rlimit_nofile: "{{ later }}"}}
        - {command: "true"}
        - {command: "true", vars: *limit, ignore_errors: true}
        - {command: "true", vars: *limit, loop: [1, 2]}
        """)
    debug, unlimited, single, loop = recorded.results("a")
    assert debug["msg"] == "hi" and not unlimited.get("failed")
    assert "'later' is undefined" in single["msg"]
    assert ["'later' is undefined" in item["msg"] for item in loop["results"]] == [True, True]


def test_a_delegate_that_renders_to_empty_text_fails(project: Project) -> None:
    (result,) = project.tasks("""- {ping: {}, delegate_to: "{{ '' }}"}""", "a").results("a")
    assert "Empty hostname" in result["msg"]
