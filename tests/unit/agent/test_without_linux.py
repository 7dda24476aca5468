"""Local tasks work on a controller that lacks O_PATH, /proc and the like, as macOS does."""

import os
import platform
import shlex
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from provision.agent import process
from provision.agent.facts import distribution
from provision.agent.filesystem import safe_path
from provision.agent.task import ModuleFailed

PYTHON = [sys.executable, "-P", str(Path(__file__).with_name("without_linux.py"))]

PLAYBOOK = """
- hosts: localhost
  tasks:
    - {stat: {path: /proc/self}, register: proc, failed_when: proc.stat.exists}
    - file: {path: out/deep, state: directory, mode: "0750"}
    - file: {path: link, src: out, state: link}
    - copy: {dest: link/text, content: "one\\n", mode: "0600"}
    - lineinfile: {path: link/text, line: two, backup: true, validate: "grep two %s"}
    - blockinfile: {path: out/block, block: three, create: true}
    - replace: {path: out/block, regexp: three, replace: four}
    - copy: {src: large, dest: out/large}
    - template: {src: template.j2, dest: out/rendered}
    - file: {path: out/hard, src: out/text, state: hard}
    - file: {path: link/text, mode: "0640", modification_time: "202001010000.00"}
    - file: {path: link, state: link, src: out, follow: false, owner: "{{ ansible_user_id }}"}
    - archive: {path: out/, dest: out.tar.gz}
    - file: {path: unpacked, state: directory}
    - unarchive: {src: out.tar.gz, dest: unpacked, remote_src: true}
    - get_url: {url: "file://{{ playbook_dir }}/out/text", dest: downloaded}
    - fetch: {src: out/text, dest: fetched, flat: true}
    - {tempfile: {path: out}, register: temporary}
    - file: {path: "{{ temporary.path }}", state: absent}
    - {command: "true", async: 60, poll: 1, vars: {ansible_async_dir: "{{ playbook_dir }}/jobs"}}
    - wait_for: {port: 1, state: drained}
      register: drained
      failed_when: "'only Linux has' not in drained.msg"
"""


def test_local_tasks_need_nothing_that_only_linux_has(tmp_path):
    python = tmp_path / "python"
    python.write_text(f'#!/bin/sh\nexec {shlex.join(PYTHON)} "$@"\n')
    python.chmod(0o755)
    (tmp_path / "play.yml").write_text(PLAYBOOK)
    (tmp_path / "template.j2").write_text("{{ ansible_processor_nproc }}")
    (tmp_path / "large").write_bytes(os.urandom(9 << 20))

    result = subprocess.run(
        [python, "-m", "provision", "play", "play.yml", f"-eansible_python_interpreter={python}"],
        cwd=tmp_path,
        capture_output=True,
        text=True,
    )

    assert result.returncode == 0, result.stdout + result.stderr
    for name in ("out/text", "out/hard", "unpacked/text", "downloaded", "fetched"):
        assert (tmp_path / name).read_text() == "one\ntwo\n", name
    assert (tmp_path / "unpacked/text").stat().st_mode & 0o777 == 0o640
    assert [backup.read_text() for backup in tmp_path.glob("out/text.*~")] == ["one\n"]
    assert "four" in (tmp_path / "out/block").read_text()
    assert (tmp_path / "out/rendered").read_text() == str(os.cpu_count())
    assert (tmp_path / "out/large").read_bytes() == (tmp_path / "large").read_bytes()


@pytest.fixture(params=["with /proc", "without /proc"])
def home(request, tmp_path, monkeypatch):
    """Provide the folder of a user who is not the agent's, with links to root's files and own."""
    if request.param == "without /proc":
        monkeypatch.setattr(safe_path, "CAN_PIN", False)
        monkeypatch.delattr(os, "O_PATH")
    (tmp_path / "own/deep").mkdir(parents=True)
    (tmp_path / "own/file").touch()
    links = {
        "to-own": "own",
        "to-deep": "own/deep",
        "to-etc": "/etc",
        "chain": "to-etc",
        "dangling": "none",
        "loop": "loop",
    }
    for name, target in links.items():
        (tmp_path / name).symlink_to(target)
    if os.geteuid() == 0:
        for path in (tmp_path, *tmp_path.glob("own/*"), *tmp_path.iterdir()):
            os.lchown(path, 65534, -1)
    else:
        monkeypatch.setattr(os, "geteuid", lambda: 0)
    return tmp_path


@pytest.mark.parametrize(
    "path", ["to-etc", "to-etc/passwd", "to-etc/new", "chain/passwd", "dangling", "to-deep/CLIMB"]
)
def test_another_users_link_to_foreign_files_is_refused(home, path):
    path = path.replace("CLIMB", "../" * len(home.parts))
    with pytest.raises(ModuleFailed, match=r"is a symbolic link of .* that does not lead"):
        safe_path.resolve(f"{home}/{path}")


def test_another_users_link_to_own_files_is_followed(home, monkeypatch):
    monkeypatch.chdir(home)
    assert safe_path.resolve("to-own/../to-own/file") == f"{home}/own/file"
    with safe_path.pinned_name("to-own/new") as name:
        Path(name).touch()
    assert (home / "own/new").exists()


def test_a_link_is_removed_without_its_target(home):
    safe_path.remove(f"{home}/to-own")
    assert not (home / "to-own").is_symlink()
    assert (home / "own/file").exists()


def test_a_loop_of_links_is_an_error(home):
    with pytest.raises(ModuleFailed, match="Too many levels of symbolic links"):
        safe_path.resolve(f"{home}/loop")


def test_descendants_in_other_process_groups_are_killed_without_proc(monkeypatch):
    monkeypatch.setattr(os.path, "isdir", lambda path: False)
    script = "setsid sh -c 'echo started; exec sleep 600' & wait"
    with subprocess.Popen(
        ["sh", "-c", script], stdout=subprocess.PIPE, start_new_session=True
    ) as parent:
        assert parent.stdout.readline() == b"started\n"
        process.kill_tree(parent.pid)
        # The pipe only ends when the descendant has ended too.
        parent.communicate(timeout=60)
    assert parent.returncode == -signal.SIGKILL


def test_macos_has_the_facts_that_playbooks_test_for(monkeypatch):
    monkeypatch.setattr(os, "uname", lambda: os.uname_result(("Darwin", "", "24.1.0", "", "")))
    monkeypatch.setattr(platform, "mac_ver", lambda: ("15.1", (), "arm64"))
    facts = distribution.collect()
    assert (facts["os_family"], facts["distribution"]) == ("Darwin", "MacOSX")
    assert facts["distribution_major_version"] == "15"
