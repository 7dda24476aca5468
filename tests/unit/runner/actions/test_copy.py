"""The copy action sends files, folders and text to a node."""

from pathlib import Path
from typing import Any

import pytest

from provision.inventory import Vault
from provision.runner.actions.copy import MAX_PENDING_CALLS
from provision.runner.files.contents import MAX_INLINE_SIZE
from tests.unit.runner.harness import Project


def test_copy_finds_files_and_is_idempotent(project: Project, tmp_path: Path) -> None:
    project.write("files/f.txt", "from files\n")
    tasks = f"- copy: {{src: f.txt, dest: {tmp_path}/out.txt, mode: '0640'}}"
    first = project.tasks(tasks, hosts="a")
    assert (tmp_path / "out.txt").read_text() == "from files\n"
    assert (tmp_path / "out.txt").stat().st_mode & 0o777 == 0o640
    assert first.recap["a"].changed == 1
    second = project.tasks(tasks, hosts="a")
    assert second.recap["a"].changed == 0
    assert [module for _, module, _ in second.sessions.calls] == ["copy"]


def test_copy_prefers_files_of_the_role(project: Project, tmp_path: Path) -> None:
    project.write("files/f.txt", "playbook")
    project.write("roles/r/files/f.txt", "role")
    project.write("roles/r/tasks/main.yml", f"- copy: {{src: f.txt, dest: {tmp_path}/out}}\n")
    project.play("- hosts: a\n  gather_facts: false\n  roles: [r]\n")
    assert (tmp_path / "out").read_text() == "role"


def test_large_content_is_only_sent_if_the_node_needs_it(project: Project, tmp_path: Path) -> None:
    large_file = tmp_path / "big"
    large_file.write_bytes(b"x" * (MAX_INLINE_SIZE + 1))
    tasks = f"- copy: {{src: {large_file}, dest: {tmp_path}/out}}"
    first = project.tasks(tasks, hosts="a")
    assert [len(request.blob) for _, _, request in first.sessions.requests] == [
        0,
        MAX_INLINE_SIZE + 1,
    ]
    second = project.tasks(tasks, hosts="a")
    assert [len(request.blob) for _, _, request in second.sessions.requests] == [0]
    assert (tmp_path / "out").read_bytes() == large_file.read_bytes()


def test_copy_accepts_text_and_mappings_as_content(project: Project, tmp_path: Path) -> None:
    project.tasks(
        f"""
        - copy: {{content: "hi {{{{ inventory_hostname }}}}\\n", dest: {tmp_path}/one}}
        - copy:
            content: {{a: 1}}
            dest: {tmp_path}/two
        """,
        hosts="a",
    )
    assert (tmp_path / "one").read_text() == "hi a\n"
    assert (tmp_path / "two").read_text() == '{"a": 1}'


def test_copy_copies_folders_with_and_without_their_name(project: Project, tmp_path: Path) -> None:
    project.write("files/tree/x", "x")
    project.write("files/tree/sub/y", "y")
    run = project.tasks(
        f"""
        - copy: {{src: tree, dest: {tmp_path}/with, directory_mode: '0750'}}
        - copy: {{src: tree/, dest: {tmp_path}/without}}
        """,
        hosts="a",
    )
    assert (tmp_path / "with/tree/sub/y").read_text() == "y"
    assert (tmp_path / "without/sub/y").read_text() == "y"
    assert (tmp_path / "with/tree/sub").stat().st_mode & 0o777 == 0o750
    assert run.recap["a"].changed == 2


def test_small_files_of_a_folder_are_sent_together(project: Project, tmp_path: Path) -> None:
    large_content = "b" * (MAX_INLINE_SIZE + 1)
    for name, content in {"a": "1", "b": "", "c": large_content, "d/e": "5", "d/f": "6"}.items():
        project.write(f"files/tree/{name}", content)
    copy = f"- copy: {{src: tree/, dest: {tmp_path}/out/, mode: preserve}}"

    def changed_files(**options: Any) -> list[str]:
        run = project.tasks(copy, hosts="a", diff=True, **options)
        (result,) = run.results("a")
        assert not result.get("failed"), result
        diffs = result.get("diff", [])
        paths = {diff["after_header"].split()[0] for diff in diffs if "after_header" in diff}
        return sorted(Path(path).name for path in paths)

    assert changed_files(check=True) == ["a", "b", "c", "e", "f"]
    assert not (tmp_path / "out").exists()
    assert changed_files()
    assert (tmp_path / "out/c").read_text() == large_content
    assert [(tmp_path / "out" / name).read_text() for name in ("a", "b", "d/e", "d/f")] == (
        ["1", "", "5", "6"]
    )
    assert changed_files() == []
    (tmp_path / "out/d/e").write_text("other")
    assert changed_files() == ["e"]
    assert (tmp_path / "out/d/e").read_text() == "5"


def test_copying_a_folder_names_the_file_that_cannot_be_written(
    project: Project, tmp_path: Path
) -> None:
    for name in ("a", "b", "c", "d/e", "f"):
        project.write(f"files/tree/{name}", name)
    (tmp_path / "out/b/b").mkdir(parents=True)
    run = project.tasks(f"- copy: {{src: tree/, dest: {tmp_path}/out/}}", hosts="a")
    (result,) = run.results("a")
    assert result["failed"] and f"{tmp_path}/out/b" in result["msg"]
    assert result["changed"] and (tmp_path / "out/a").exists()
    assert sorted(path.name for path in (tmp_path / "out").iterdir()) == ["a", "b"]


def test_copy_keeps_the_order_of_folders_and_links(project: Project, tmp_path: Path) -> None:
    for number in range(3 * MAX_PENDING_CALLS):
        project.write(f"files/tree/d{number}/f", str(number))
    (project.folder / "files/tree/d0/link").symlink_to("f")
    copy = f"- copy: {{src: tree/, dest: {tmp_path}/out/, local_follow: false}}"
    assert project.tasks(copy, hosts="a").recap["a"].changed == 1
    for number in range(3 * MAX_PENDING_CALLS):
        assert (tmp_path / f"out/d{number}/f").read_text() == str(number)
    assert (tmp_path / "out/d0/link").readlink() == Path("f")
    assert project.tasks(copy, hosts="a").recap["a"].changed == 0


def test_copy_decrypts_vault_files(project: Project, tmp_path: Path) -> None:
    vault = Vault({"default": "pw"})
    project.write("files/secret", vault.encrypt("the secret"))
    project.tasks(f"- copy: {{src: secret, dest: {tmp_path}/out}}", hosts="a", vault=vault)
    assert (tmp_path / "out").read_text() == "the secret"


def test_the_error_for_a_missing_file_suggests_a_similar_name(project: Project) -> None:
    project.write("files/daemon.json", "{}")
    run = project.tasks("- copy: {src: deamon.json, dest: /tmp/x}", hosts="a")
    result = run.results("a")[0]
    assert result["failed"] and "deamon.json" in result["msg"]
    assert result["hint"] == "did you mean 'daemon.json'?"


@pytest.mark.parametrize(
    ("args", "message"),
    [("src: '', dest: /tmp", "copy needs src or content"), ("src: a, dest: ''", "dest is empty")],
)
def test_copy_refuses_empty_paths(project: Project, args: str, message: str) -> None:
    project.write("files/a/file", "")
    (result,) = project.tasks(f"- copy: {{{args}}}", "a", check=True).results("a")
    assert result["msg"] == message


def test_copy_keeps_the_mode_of_an_existing_destination(project: Project, tmp_path: Path) -> None:
    project.write("files/folder/sub/file", "")
    dest = tmp_path / "dest"
    dest.mkdir()
    dest.chmod(0o755)
    project.tasks(f"- copy: {{src: folder/., dest: {dest}, directory_mode: '0700'}}", "a")
    assert [path.stat().st_mode & 0o777 for path in (dest, dest / "sub")] == [0o755, 0o700]
