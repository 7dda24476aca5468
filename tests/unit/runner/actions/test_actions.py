"""Actions such as copy, template, fetch and includes, with real modules."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

import pytest

from provision.errors import DataError, PlaybookError, Unreachable
from provision.inventory import Vault
from provision.runner.actions.copy import MAX_PENDING_CALLS
from provision.runner.files.contents import MAX_INLINE_SIZE
from tests.unit.runner.harness import Project
from tests.unit.runner.local_sessions import LocalSessions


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


def test_template_supports_check_mode_and_diff(project: Project, tmp_path: Path) -> None:
    project.write(
        "templates/t.j2",
        "{% for host in groups.web %}\n{{ host }}\n{% endfor %}\n"
        "end {{ template_path | basename }}\n",
    )
    tasks = f"- template: {{src: t.j2, dest: {tmp_path}/out}}"
    dry_run = project.tasks(tasks, hosts="a", check=True, diff=True)
    assert dry_run.recap["a"].changed == 1
    assert not (tmp_path / "out").exists()
    assert "a\nb\n" in str(dry_run.results("a")[0]["diff"]["after"])
    project.tasks(tasks, hosts="a")
    assert (tmp_path / "out").read_text() == "a\nb\nend t.j2\n"
    assert project.tasks(tasks, hosts="a").recap["a"].changed == 0


def test_the_setting_ansible_managed_describes_the_template(project: Project) -> None:
    template = project.write("templates/t.j2", "{{ ansible_managed }}")
    os.utime(template, (86400 * 366, 86400 * 366))
    recorded = project.tasks(
        "- debug: {msg: \"{{ lookup('template', 't.j2') }}\"}",
        hosts="a",
        ansible_managed="{file} of %Y",
    )
    assert recorded.messages("a") == ["t.j2 of 1971"]


def test_imported_macros_can_use_lookups(project: Project, tmp_path: Path) -> None:
    project.write("templates/m.j2", "{% macro m() %}{{ lookup('vars', 'x') }}{% endmacro %}")
    project.write("templates/t.j2", "{% import 'm.j2' as m %}{{ m.m() }}")
    project.tasks(f"- template: {{src: t.j2, dest: {tmp_path}/out}}\n  vars: {{x: 5}}", "a")
    assert (tmp_path / "out").read_text() == "5"


def test_an_empty_output_encoding_means_utf_8(project: Project, tmp_path: Path) -> None:
    project.write("templates/t.j2", "ä")
    project.tasks(f"- template: {{src: t.j2, dest: {tmp_path}/out, output_encoding: ''}}", "a")
    assert (tmp_path / "out").read_text(encoding="utf-8") == "ä"


def test_facts_contain_the_discovered_python(project: Project) -> None:
    run = project.play("""
        - hosts: a
          tasks:
            - debug: {msg: "{{ discovered_interpreter_python }}"}
    """)
    assert run.messages("a") == ["/usr/bin/python3"]


def test_an_error_in_a_template_names_its_line(project: Project) -> None:
    project.write("templates/t.j2", "fine\n{{ missing_one }}\n")
    run = project.tasks("- template: {src: t.j2, dest: /tmp/never}", hosts="a")
    result = run.results("a")[0]
    assert "missing_one" in result["msg"]
    assert result["location"].endswith("templates/t.j2:2")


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


def test_hosts_can_include_different_files(project: Project) -> None:
    for host in "ab":
        project.write(f"{host}.yml", f"- debug: {{msg: file of {host}}}\n")
    run = project.tasks(
        """
        - include_tasks: "{{ inventory_hostname }}.yml"
          when: inventory_hostname != 'c'
        - debug: {msg: after}
        """
    )
    assert run.messages("a") == ["file of a", "after"]
    assert run.messages("b") == ["file of b", "after"]
    assert run.messages("c") == ["after"]


def test_a_block_rescues_failures_of_included_tasks(project: Project) -> None:
    project.write("inc.yml", "- debug: {msg: in}\n- fail: {msg: broke}\n- debug: {msg: never}\n")
    run = project.tasks(
        """
        - block:
            - include_tasks: inc.yml
            - debug: {msg: never}
          rescue:
            - debug: {msg: "{{ ansible_failed_result.msg }}"}
        """,
        hosts="a",
    )
    assert run.messages("a") == ["in", "broke"]


def test_only_apply_adds_tags_to_included_tasks(project: Project) -> None:
    project.write("inc.yml", '- debug: {msg: "x"}\n')
    run = project.tasks("- include_tasks: inc.yml\n  tags: t\n", hosts="a", tags=["t"])
    assert run.messages("a") == []
    run = project.tasks(
        "- include_tasks: {file: inc.yml, apply: {tags: t}}\n  tags: t\n", hosts="a", tags=["t"]
    )
    assert run.messages("a") == ["x"]


def test_include_vars_reads_files_and_folders(project: Project) -> None:
    project.write("vars/one.yml", "x: 1\n")
    project.write("vars/dir/a.yml", "y: 1\n")
    project.write("vars/dir/b.yml", "y: 2\n")
    run = project.tasks(
        """
        - include_vars: one.yml
        - include_vars: {dir: dir, name: both}
        - debug: {msg: "{{ x }} {{ both.y }}"}
        """,
        hosts="a",
    )
    assert run.messages("a") == ["1 2"]


def test_assert_returns_the_false_condition(project: Project) -> None:
    run = project.tasks("- assert: {that: ['1 == 1', '1 == 2'], fail_msg: wrong}", hosts="a")
    result = run.results("a")[0]
    assert (result["assertion"], result["evaluated_to"], result["msg"]) == (
        "1 == 2",
        False,
        "wrong",
    )


def test_debug_shows_undefined_variables_without_failing(project: Project) -> None:
    run = project.tasks("- debug: {var: nothing.at.all}\n- debug: {var: 1 + 1}", hosts="a")
    assert run.exit_code == 0
    assert run.results("a")[0]["nothing.at.all"] == "<< error 1 - 'nothing' is undefined >>"
    assert run.results("a")[1]["1 + 1"] == 2


def test_the_argument_specification_of_a_role_is_checked(project: Project) -> None:
    project.write("roles/r/tasks/main.yml", "- debug: {msg: ran}\n")
    project.write(
        "roles/r/meta/argument_specs.yml",
        "argument_specs:\n  main:\n    options:\n      size: {type: int, required: true}\n",
    )
    text = "- hosts: a\n  gather_facts: false\n  roles:\n    - {{role: r, vars: {{{}}}}}\n"
    assert project.play(text.format("size: 3")).messages("a") == ["ran"]
    failed_run = project.play(text.format("size: big"))
    assert failed_run.exit_code == 2 and "size" in failed_run.results("a")[0]["msg"]
    assert project.play(text.format("other: 1")).exit_code == 2


def test_facts_of_a_new_session_need_no_call(project: Project) -> None:
    run = project.play("""
        - hosts: a
          tasks:
            - debug: {msg: "{{ ansible_hostname }}"}
        - hosts: a
          tasks: []
    """)
    assert run.messages("a") == ["a"]
    # The second play gathers facts again, because tasks may have changed the host.
    assert [module for _, module, _ in run.sessions.calls] == ["setup"]


def test_arguments_can_be_omitted_as_a_whole(project: Project) -> None:
    run = project.tasks(
        """
        - debug:
          args: "{{ nothing | default(omit) }}"
    """,
        hosts="a",
    )
    assert run.messages("a") == ["Hello world!"]


def test_debug_shows_that_a_variable_is_omitted(project: Project) -> None:
    run = project.tasks(
        """
        - debug: {var: x}
          vars: {x: "{{ omit }}"}
    """,
        hosts="a",
    )
    (result,) = run.results("a")
    assert result["x"] == "<<Omit>>"
    assert "could not be omitted" in result["warnings"][0]


def test_an_error_in_vars_files_ends_a_play_without_tasks(project: Project) -> None:
    project.write("v.yml", "{ }}")
    with pytest.raises(DataError, match="YAML parsing failed"):
        project.play("[{hosts: a, gather_facts: false, vars_files: [v.yml]}]")


def test_parameters_cannot_have_internal_names(project: Project) -> None:
    with pytest.raises(PlaybookError, match="reserved for internal use"):
        project.tasks("- set_fact: {_ansible_no_log: false}")


def test_the_vault_filter_can_write_an_encrypted_variable(project: Project) -> None:
    recorded = project.tasks(
        """
        - set_fact: {token: "{{ 'hush' | vault('key', wrap_object=true) }}"}
        - debug: {msg: "{{ {'token': token} | to_nice_yaml }}"}
        - debug: {msg: "{{ token | unvault('key') }}"}
        """,
        "a",
    )
    document, decrypted = recorded.messages("a")
    assert document.startswith("token: !vault |") and "hush" not in document
    assert decrypted == "hush"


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


@pytest.mark.parametrize("task", ["script: {cmd: file,", "unarchive: {src: file, dest: /tmp,"])
def test_a_task_fails_if_it_cannot_check_creates(
    project: Project, tmp_path: Path, task: str
) -> None:
    project.write("files/file", "")
    (tmp_path / "loop").symlink_to("loop")
    (result,) = project.tasks(f"- {task} creates: {tmp_path}/loop/file}}", "a").results("a")
    assert result["failed"]
    assert result["msg"].startswith(f"cannot read the properties of {tmp_path}/loop/file")


@pytest.mark.parametrize(
    ("args", "message"),
    [("src: '', dest: /tmp", "copy needs src or content"), ("src: a, dest: ''", "dest is empty")],
)
def test_copy_refuses_empty_paths(project: Project, args: str, message: str) -> None:
    project.write("files/a/file", "")
    (result,) = project.tasks(f"- copy: {{{args}}}", "a", check=True).results("a")
    assert result["msg"] == message


def test_wait_for_connection_fails_after_its_timeout(project: Project) -> None:
    def refuse(target: Any, request: Any) -> Any:
        raise Unreachable("connection refused")

    task = "- wait_for_connection: {timeout: 0}"
    (result,) = project.tasks(task, "a", sessions=LocalSessions(refuse)).results("a")
    assert result["failed"]
    assert "unreachable" not in result


def test_copy_keeps_the_mode_of_an_existing_destination(project: Project, tmp_path: Path) -> None:
    project.write("files/folder/sub/file", "")
    dest = tmp_path / "dest"
    dest.mkdir()
    dest.chmod(0o755)
    project.tasks(f"- copy: {{src: folder/., dest: {dest}, directory_mode: '0700'}}", "a")
    assert [path.stat().st_mode & 0o777 for path in (dest, dest / "sub")] == [0o755, 0o700]


def test_include_vars_reads_subfolders_last(project: Project) -> None:
    project.write("vars/all/vars.yml", "stage: base")
    project.write("vars/all/production/vars.yml", "stage: production")
    run = project.tasks("- include_vars: {dir: all}\n- debug: {msg: '{{ stage }}'}", "a")
    assert run.messages("a") == ["production"]
