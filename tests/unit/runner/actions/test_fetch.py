"""The fetch action stores files of a node on the controller."""

from pathlib import Path

from tests.unit.runner.harness import Project


def test_fetch_stores_files_by_host(project: Project, tmp_path: Path) -> None:
    (tmp_path / "remote").write_text("content")
    tasks = f"""
        - fetch: {{src: {tmp_path}/remote, dest: got}}
        - fetch: {{src: {tmp_path}/remote, dest: flat/, flat: true}}
    """
    assert project.tasks(tasks, hosts="a").recap["a"].changed == 2
    assert (tmp_path / f"got/a{tmp_path}/remote").read_text() == "content"
    assert (tmp_path / "flat/remote").read_text() == "content"
    assert project.tasks(tasks, hosts="a").recap["a"].changed == 0


def test_fetch_never_writes_outside_its_folder(project: Project, tmp_path: Path) -> None:
    """The path can come from the node, for example from the results of `find`."""
    file = tmp_path / "remote"
    file.write_text("from the node")
    for task in (
        f"fetch: {{src: '/../../..{file}', dest: got/here}}",
        f"fetch: {{src: '/../b{file}', dest: got/here}}",
        f"fetch: {{src: '{tmp_path}/..', dest: got/here/, flat: true}}",
    ):
        (result,) = project.tasks(f"- {task}", hosts="a").results("a")
        assert result["failed"] and "leads out of the folder" in result["msg"], task
    project.play(f"""
        - hosts: a
          gather_facts: false
          tasks:
            - add_host: {{name: ../../../b, groups: added}}
        - hosts: added
          gather_facts: false
          tasks:
            - fetch: {{src: '{file}', dest: got/here}}
    """)
    assert not [path for path in tmp_path.rglob("remote") if path != file]


def test_fetch_can_ignore_missing_files(project: Project) -> None:
    assert project.tasks("- fetch: {src: /no/such, dest: x}", hosts="a").exit_code == 2
    run = project.tasks("- fetch: {src: /no/such, dest: x, fail_on_missing: false}", hosts="a")
    assert run.exit_code == 0
