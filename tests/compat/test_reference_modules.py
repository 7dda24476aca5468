"""Let Ansible's module run the tasks that provision's own module does not implement."""

import os
import subprocess
from pathlib import Path

import pytest

from tests.compat.tool import PROVISION

RENAME = (
    "unarchive: {src: a.tar, dest: '{{ playbook_dir }}/out', extra_opts: [--transform=s/old/new/]}"
)


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    (tmp_path / "out").mkdir()
    (tmp_path / "old").write_text("content")
    subprocess.run(["tar", "-cf", "a.tar", "old"], cwd=tmp_path, check=True)
    return tmp_path


def test_the_real_module_runs_an_option_that_the_node_finds_unsupported(play, folder: Path) -> None:
    tasks = f"""
    - {{{RENAME}, register: first}}
    - assert: {{that: [first is changed, "'_unsupported' not in first"]}}
    - copy: {{src: {folder}/out/new, dest: {folder}/copied, remote_src: true}}
"""
    result = play(folder, tasks, "-i", "one,")
    assert result.returncode == 0, result.stdout + result.stderr
    assert (folder / "copied").read_text() == "content"


def test_without_ansible_the_task_fails_and_names_what_to_install(folder: Path) -> None:
    (folder / "site.yml").write_text(f"- {{hosts: all, gather_facts: false, tasks: [{RENAME}]}}")
    result = subprocess.run(
        [PROVISION, "play", "site.yml", "-c", "local", "-i", "one,"],
        cwd=folder,
        env=dict(os.environ, PATH="/nonexistent"),
        capture_output=True,
        text=True,
    )
    assert result.returncode == 2, result.stdout + result.stderr
    assert "--transform" in result.stdout
    assert "it comes with ansible-core" in result.stdout
    assert not list((folder / "out").iterdir())


def test_the_real_module_runs_a_parameter_that_only_it_documents(play, folder: Path) -> None:
    # In check mode, `user` only reads the accounts of this machine.
    tasks = """
    - user: {name: "{{ item.name }}", hidden: "{{ item.hidden | default(omit) }}"}
      loop: [{name: root}, {name: root, hidden: true}, {name: no-such-user, hidden: true}]
      register: users
    - user: {name: root, login_class: staff}
      retries: 1
    - assert:
        that: users.results | map(attribute='changed') | list == [false, false, true]
"""
    result = play(folder, tasks, "-i", "one,", "--check")
    assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.parametrize(
    ("task", "hint"),
    [
        ("file: {path: x, stat: absent}", "did you mean 'state'?"),
        ("file: {path: x, state: absnt}", "did you mean 'absent'?"),
    ],
)
def test_a_typo_is_still_found_before_the_first_task(
    play, folder: Path, task: str, hint: str
) -> None:
    tasks = f"[copy: {{content: x, dest: '{folder}/ran'}}, {task}]"
    result = play(folder, tasks, "-i", "one,", "--strict")
    assert result.returncode == 4, result.stdout + result.stderr
    assert hint in result.stderr
    assert not (folder / "ran").exists()
