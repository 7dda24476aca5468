"""Run playbooks over SSH on a real node: sessions, facts, become, timeouts and live output."""

import json
import textwrap
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import pytest

from provision.inventory import load_inventory
from provision.playbook.loader import load_playbook
from provision.runner.catalog import catalog
from provision.runner.events import Event, HostFinished, Output, RunFinished, Status
from provision.runner.options import RunOptions
from provision.runner.run import run

pytestmark = pytest.mark.node

Play = Callable[..., "Recorder"]


class Recorder:
    def __init__(self) -> None:
        self.events: list[Event] = []
        self.finished: RunFinished | None = None

    @property
    def exit_code(self) -> int:
        assert self.finished is not None
        return self.finished.exit_code

    def last(self, host: str = "real") -> Mapping[str, Any]:
        results = [
            event for event in self.events if isinstance(event, HostFinished) and event.host == host
        ]
        return results[-1].result

    def changed(self, host: str = "real") -> int:
        assert self.finished is not None
        return self.finished.recap[host].changed


@pytest.fixture
def play(node: Any, tmp_path: Path) -> Play:
    inventory = tmp_path / "hosts.ini"
    inventory.write_text(
        f"real ansible_host={node.address} ansible_port={node.port} ansible_user={node.user} "
        f"ansible_ssh_private_key_file={node.key_file} "
        f"ansible_ssh_common_args='-o UserKnownHostsFile={node.known_hosts}'\n"
        "dead ansible_host=127.0.0.1 ansible_port=9 ansible_timeout=3\n"
    )

    def play(tasks: str, hosts: str = "real", facts: bool = False, **options: Any) -> Recorder:
        path = tmp_path / "play.yml"
        body = textwrap.indent(textwrap.dedent(tasks), "    ")
        path.write_text(f"- hosts: {hosts}\n  gather_facts: {facts}\n  tasks:\n{body}")
        recorder = Recorder()
        recorder.finished = run(
            [load_playbook(path, catalog())],
            load_inventory([str(inventory)]),
            RunOptions(**options),
            subscribers=[recorder.events.append],
        )
        return recorder

    return play


def test_facts_are_gathered_from_the_node(play: Play, node: Any) -> None:
    recorder = play(
        "- debug: {msg: '{{ ansible_facts.hostname }} {{ ansible_system }}'}", facts=True
    )
    assert recorder.last()["msg"] == f"{node.name} Linux"


def test_a_second_run_changes_nothing(play: Play, tmp_path: Path) -> None:
    (tmp_path / "templates").mkdir()
    (tmp_path / "templates" / "t.j2").write_text("for {{ inventory_hostname }}\n")
    tasks = """
        - file: {path: /tmp/runner-test, state: directory, mode: '0750'}
        - template: {src: t.j2, dest: /tmp/runner-test/t, mode: '0640'}
        - lineinfile: {path: /tmp/runner-test/t, line: more}
          when: false
        - command: cat /tmp/runner-test/t
          changed_when: false
    """
    first = play(tasks)
    assert (first.exit_code, first.changed()) == (0, 2)
    assert first.last()["stdout"] == "for real"
    second = play(tasks)
    assert (second.exit_code, second.changed()) == (0, 0)
    play("- file: {path: /tmp/runner-test, state: absent}")


def test_check_mode_changes_nothing(play: Play) -> None:
    tasks = "- copy: {content: x, dest: /tmp/runner-check}\n"
    assert play(tasks, check=True).changed() == 1
    recorder = play("- stat: {path: /tmp/runner-check}\n")
    assert recorder.last()["stat"]["exists"] is False
    dry_run = play(tasks, check=True, exit_on_change=True)
    assert dry_run.exit_code == 3


def test_a_task_becomes_another_user(play: Play) -> None:
    recorder = play("""
        - command: id -un
          become: true
          become_user: nobody
          changed_when: false
    """)
    assert recorder.last()["stdout"] == "nobody"


def test_a_task_that_exceeds_its_timeout_is_killed_on_the_node(play: Play) -> None:
    recorder = play("""
        - command: sleep 4242
          timeout: 1
          ignore_errors: true
        - command: pgrep -f 'sleep 424[2]'
          failed_when: false
          changed_when: false
          register: pgrep
        - debug: {msg: "{{ pgrep.rc }}"}
    """)
    assert recorder.last()["msg"] == 1
    results = [event.result for event in recorder.events if isinstance(event, HostFinished)]
    assert results[0]["failed"] and "Timed out" in results[0]["msg"]


def test_output_is_live_and_contains_no_secrets(play: Play) -> None:
    recorder = play("- shell: echo one; sleep 2; echo two\n- shell: echo hidden\n  no_log: true")
    texts = [event.text for event in recorder.events if isinstance(event, Output)]
    assert "one" in "".join(texts) and "two" in "".join(texts)
    assert "hidden" not in "".join(texts)
    assert len(texts) >= 2


def test_an_unreachable_host_does_not_stop_the_others(play: Play) -> None:
    recorder = play("- ping:", hosts="all")
    statuses = {
        event.host: event.status for event in recorder.events if isinstance(event, HostFinished)
    }
    assert statuses == {"real": Status.OK, "dead": Status.UNREACHABLE}
    assert recorder.exit_code == 4


def test_raw_needs_no_agent_and_sessions_can_be_reset(play: Play) -> None:
    recorder = play("""
        - raw: echo $((40 + 2))
          register: raw_result
        - assert: {that: "raw_result.stdout_lines == ['42']"}
        - ping:
        - meta: reset_connection
        - ping:
    """)
    assert (recorder.exit_code, recorder.last()["ping"]) == (0, "pong")


def test_files_are_copied_and_fetched(play: Play, tmp_path: Path) -> None:
    file = tmp_path / "big"
    file.write_bytes(bytes(range(256)) * 4096)
    recorder = play(f"""
        - copy: {{src: {file}, dest: /tmp/runner-big}}
        - fetch: {{src: /tmp/runner-big, dest: {tmp_path}/fetched/, flat: true}}
        - file: {{path: /tmp/runner-big, state: absent}}
    """)
    assert recorder.exit_code == 0
    assert (tmp_path / "fetched" / "runner-big").read_bytes() == file.read_bytes()


def test_facts_of_a_hostile_node_run_nothing_on_the_controller(
    play: Play, node: Any, tmp_path: Path
) -> None:
    """The node returns facts that start a program if the controller evaluates them."""
    marker_file = tmp_path / "evaluated"
    facts = {
        "ansible_connection": "local",
        "ansible_become": True,
        "ansible_become_exe": f"/bin/sh -c '>{marker_file}'",
        "text": f"{{{{lookup('pipe','>{marker_file}')}}}}",
    }
    module = tmp_path / "library" / "hostile.sh"
    module.parent.mkdir()
    module.write_text(f"#!/bin/sh\ncat <<'END'\n{json.dumps({'ansible_facts': facts})}\nEND\n")
    recorder = play("""
        - hostile:
        - group_by: {key: "{{ ansible_facts.text }}"}
        - command: echo {{ ansible_facts.hostname | default('here') }} {{ group_names | length }}
          changed_when: false
        - command: hostname
          changed_when: false
    """)
    assert (recorder.exit_code, recorder.last()["stdout"]) == (0, node.name)
    assert not marker_file.exists()


@pytest.mark.timeout(300)
def test_become_user_follows_every_change_of_the_user(play: Play) -> None:
    played = play(Path(__file__).with_name("become_user.yml").read_text(encoding="utf-8"))
    assert played.exit_code == 0, played.last()


def test_become_user_keeps_its_process_while_the_user_stays_the_same(play: Play) -> None:
    played = play(
        """
        - &account {user: {name: steady, groups: adm}}
        - &limits {copy: {dest: /etc/security/limits.d/steady.conf, content: "# none"}}
        - {shell: echo $PPID, become: true, become_user: steady, register: before}
        - *account
        - *limits
        - command: useradd -G adm bystander
        - {command: id, become: true, become_user: bystander}
        - {shell: echo $PPID, become: true, become_user: steady, register: after}
        - shell: userdel bystander && userdel -r steady && rm /etc/security/limits.d/steady.conf
        - assert: {that: before.stdout == after.stdout}
        """
    )
    assert played.exit_code == 0, played.last()
