"""`provision play --syntax-check` reports all mistakes that can be found without a host."""

from pathlib import Path

import pytest

from provision.cli.app import run


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    return tmp_path


def _write(files: dict[str, str]) -> None:
    for name, text in files.items():
        path = Path(name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)


def test_strict_reports_all_mistakes_of_all_files_at_once(
    capsys: pytest.CaptureFixture[str],
) -> None:
    _write(
        {
            "one.yml": "- hosts: all\n"
            "  tasks:\n"
            "    - debgu:\n"
            "    - include_tasks: more.yml\n"
            "    - include_role: {name: r, tasks_from: other}\n"
            "    - include_tasks: absent.yml\n",
            "two.yml": "- hosts: all\n  strategy: unheard_of\n  tasks: [{ping: {}}]\n",
            "more.yml": "- include_tasks: deeper.yml\n- copy: {dest: /x, mdoe: '0644'}\n",
            "deeper.yml": "- include_tasks: more.yml\n- debug: {msg: '{{ 1 | nofilter }}'}\n",
            "roles/r/tasks/other.yml": "- file: {path: /x, state: drectory}\n",
        }
    )
    assert run(["play", "--syntax-check", "--strict", "one.yml", "two.yml"]) == 4
    errors = capsys.readouterr().err
    for place in (
        "one.yml:3",
        "one.yml:6",
        "two.yml:",
        "more.yml:2",
        "deeper.yml:2",
        "other.yml:1",
    ):
        assert errors.count(place) == 1, errors


def test_missing_files_are_accepted_if_a_condition_may_skip_them(
    capsys: pytest.CaptureFixture[str],
) -> None:
    _write(
        {
            "site.yml": "- hosts: all\n"
            "  tasks:\n"
            "    - include_tasks: red_hat.yml\n"
            "      when: ansible_facts.os_family == 'RedHat'\n"
            "    - include_tasks: absent.yml\n"
            "      when: special\n"
            "    - include_role: {name: absent}\n"
            "      when: special\n"
            "    - include_tasks: '{{ which }}.yml'\n",
            "red_hat.yml": "- mysql_db: {name: x}\n",
        }
    )
    assert run(["play", "--syntax-check", "site.yml"]) == 0, capsys.readouterr().err


_NEVER_REACHED = """\
- hosts: localhost
  gather_facts: false
  tasks:
    - command: {cmd: "true", warn: false}
      when: false
    - debug: {msg: "{{ 1 | no_such_filter }}"}
      when: false
"""


def test_mistakes_that_ansible_accepts_are_warnings(capfd: pytest.CaptureFixture[str]) -> None:
    _write(
        {
            "site.yml": "- hosts: all\n  tasks: [include_tasks: more.yml]\n",
            "more.yml": "- copy: {dest: /x, mdoe: '0644'}\n",
        }
    )
    assert run(["play", "--syntax-check", "site.yml"]) == 0
    output = capfd.readouterr()
    assert "[WARNING]: " in output.err and "\nOrigin: more.yml:1" in output.err
    assert "mdoe" in output.err
    assert "site.yml: no errors found" in output.out


def test_a_mistake_in_a_task_that_is_not_reached_is_a_warning(
    capfd: pytest.CaptureFixture[str],
) -> None:
    _write({"site.yml": _NEVER_REACHED})
    assert run(["play", "site.yml"]) == 0
    output = "".join(capfd.readouterr())
    assert "[WARNING]: Unsupported parameters for (command) module: warn" in output
    assert "site.yml:4:30\n" in output
    assert "No filter named 'no_such_filter'" in output


def test_strict_refuses_a_playbook_with_any_mistake(capfd: pytest.CaptureFixture[str]) -> None:
    _write({"site.yml": _NEVER_REACHED})
    assert run(["play", "--strict", "site.yml"]) == 4
    output = "".join(capfd.readouterr())
    assert "Unsupported parameters for (command) module: warn\nOrigin: site.yml:4:30" in output
    assert "PLAY [" not in output
