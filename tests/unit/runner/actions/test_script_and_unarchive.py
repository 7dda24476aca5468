"""The script and unarchive actions use files of the controller and support ``creates``."""

from pathlib import Path

import pytest

from tests.unit.runner.harness import Project


def test_script_runs_with_arguments(project: Project) -> None:
    project.write("files/s.sh", '#!/bin/sh\necho "got $1 in $PWD"\n')
    run = project.tasks(
        """
        - script: s.sh "two words"
          args: {chdir: /usr}
          register: it
        - debug: {msg: "{{ it.stdout }}"}
        - script: s.sh
          args: {creates: /usr}
        """,
        hosts="a",
    )
    assert run.messages("a") == ["got two words in /usr\n"]
    assert run.recap["a"].skipped == 1


@pytest.mark.parametrize("task", ["script: {cmd: file,", "unarchive: {src: file, dest: /tmp,"])
def test_a_task_fails_if_it_cannot_check_creates(
    project: Project, tmp_path: Path, task: str
) -> None:
    project.write("files/file", "")
    (tmp_path / "loop").symlink_to("loop")
    (result,) = project.tasks(f"- {task} creates: {tmp_path}/loop/file}}", "a").results("a")
    assert result["failed"]
    assert result["msg"].startswith(f"cannot read the properties of {tmp_path}/loop/file")
