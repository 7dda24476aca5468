"""Test `provision play --scheduler`, which opens sessions in the workers of a Dask cluster."""

import itertools
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from provision.cluster.credentials import certificates
from provision.errors import UsageError
from provision.inventory import load_inventory
from provision.playbook.loader import load_playbook
from provision.runner.catalog import catalog
from provision.runner.events import (
    Event,
    HostFinished,
    Output,
    RunFinished,
    Status,
    TaskStarted,
)
from provision.runner.options import RunOptions
from provision.runner.run import run
from provision.transport.dask import worker
from provision.transport.dask.scheduler import Scheduler, dask_sessions
from provision.transport.session import Sessions
from tests.integration.transport.dask.conftest import DaskCluster, start_cluster

pytestmark = [pytest.mark.node, pytest.mark.long, pytest.mark.timeout(300)]

PLAYBOOK = """
- hosts: all
  vars:
    folder: /tmp/{{ inventory_hostname }}
    secret: hunter2
  tasks:
    - file: {path: "{{ folder }}", state: directory}
    - copy: {content: "{{ item }}\\n", dest: "{{ folder }}/{{ item }}"}
      loop: [one, two]
      notify: report
    - template: {src: page.j2, dest: "{{ folder }}/page"}
      notify: report
    - copy: {src: large.bin, dest: "{{ folder }}/large.bin"}
    - fetch: {src: "{{ folder }}/page", dest: "FETCHED/", flat: false}
    - command: cat {{ folder }}/page
      register: page
      changed_when: false
    - assert: {that: "page.stdout == inventory_hostname ~ ' on ' ~ ansible_system"}
    - command: id -un
      become: true
      become_user: nobody
      register: user_name
      changed_when: false
    - assert: {that: user_name.stdout == 'nobody'}
    - command: echo {{ secret }}
      no_log: true
      register: hidden
    - raw: echo raw
      register: raw_result
    - assert: {that: "raw_result.stdout_lines == ['raw']"}
    - block:
        - command: "false"
      rescue:
        - debug: {msg: "rescued {{ ansible_failed_task.name | default('', true) }}"}
    - command: echo here
      delegate_to: localhost
      run_once: true
    - command: cat {{ folder }}/absent
      register: absent
      failed_when: absent.rc == 0
      changed_when: false
    - file: {path: "{{ folder }}", state: absent}
    - meta: reset_connection
    - command: cat {{ folder }}/absent
      when: inventory_hostname == 'cyd'
  handlers:
    - name: report
      debug: {msg: handled}
"""


class Recorder:
    """Record the events of a run."""

    def __init__(self) -> None:
        self.events: list[Event] = []
        self.finished: RunFinished | None = None

    def __call__(self, event: Event) -> None:
        self.events.append(event)

    def results(self, host: str) -> list[tuple[str, Status, Any]]:
        titles = {
            event.task_id: event.path for event in self.events if isinstance(event, TaskStarted)
        }
        return [
            (titles.get(event.task_id, ""), event.status, event.result.get("stdout"))
            for event in self.events
            if isinstance(event, HostFinished) and event.host == host
        ]

    def last(self, host: str) -> HostFinished:
        return [
            event for event in self.events if isinstance(event, HostFinished) and event.host == host
        ][-1]


@pytest.fixture
def sessions(dask: DaskCluster) -> Iterator[Sessions]:
    sessions = dask_sessions(Scheduler(dask.address))
    yield sessions
    sessions.close()


@pytest.fixture
def play(hosts_file: Path, tmp_path: Path) -> Callable[..., Recorder]:
    numbers = itertools.count()

    def play(
        text: str, sessions: Sessions | None, *subscribers: Callable[[Event], None]
    ) -> Recorder:
        number = next(numbers)
        path = tmp_path / f"play-{number}.yml"
        path.write_text(text.replace("FETCHED", str(tmp_path / f"fetched-{number}")))
        (tmp_path / "page.j2").write_text("{{ inventory_hostname }} on {{ ansible_system }}\n")
        (tmp_path / "large.bin").write_bytes(bytes(range(256)) * 2048)
        recorder = Recorder()
        recorder.finished = run(
            [load_playbook(path, catalog())],
            load_inventory([str(hosts_file)]),
            RunOptions(),
            sessions=sessions,
            subscribers=[recorder, *subscribers],
        )
        return recorder

    return play


def test_a_run_on_workers_has_the_same_results_as_a_local_run(
    play: Callable[..., Recorder], sessions: Sessions, tmp_path: Path
) -> None:
    local, remote = play(PLAYBOOK, None), play(PLAYBOOK, sessions)
    for host in ("ada", "bob", "cyd"):
        assert remote.results(host) == local.results(host)
        fetched = tmp_path / "fetched-1" / host / "tmp" / host / "page"
        assert fetched.read_text() == f"{host} on Linux\n"
    assert local.finished is not None
    assert remote.finished is not None
    assert remote.finished.recap == local.finished.recap
    assert remote.finished.exit_code == local.finished.exit_code == 2  # the last task fails on cyd
    assert "hunter2" not in str([vars(event) for event in remote.events])


def test_each_host_keeps_one_connection_and_workers_share_the_hosts(
    play: Callable[..., Recorder], sessions: Sessions, dask: DaskCluster
) -> None:
    task = "    - shell: echo $PPID $SSH_CONNECTION\n"
    recorder = play(f"- hosts: all\n  gather_facts: false\n  tasks:\n{task * 3}", sessions)
    workers = set()
    for host in ("ada", "bob", "cyd"):
        outputs = {stdout for _, _, stdout in recorder.results(host)}
        # Identical output shows that all tasks use one agent and one connection.
        assert len(outputs) == 1
        workers.add(dask.worker_with_port(int(outputs.pop().split()[2])).pid)
    assert len(workers) == 3


def test_output_arrives_while_the_task_runs(
    play: Callable[..., Recorder], sessions: Sessions
) -> None:
    text = """
- hosts: ada
  gather_facts: false
  tasks:
    - shell: |
        echo first
        while [ ! -e /tmp/dask-go ]; do sleep 0.05; done
        rm /tmp/dask-go
        echo second
"""
    output: list[str] = []

    def watch(event: Event) -> None:
        if isinstance(event, Output):
            output.append(event.text)
            if "first" in event.text:  # the task runs until the file exists
                threading.Thread(target=_touch, args=(play, "go"), daemon=True).start()

    recorder = play(text, sessions, watch)
    assert recorder.last("ada").status is Status.CHANGED
    assert "".join(output).split() == ["first", "second"]


def _touch(play: Callable[..., Recorder], name: str) -> None:
    task = f"command: touch /tmp/dask-{name}"
    play(f"- hosts: cyd\n  gather_facts: false\n  tasks: [{task}]\n", None)


def test_a_killed_worker_fails_only_the_tasks_that_it_runs(
    play: Callable[..., Recorder], sessions: Sessions, dask: DaskCluster
) -> None:
    """ada's worker is killed during ada's task. bob's worker is killed between two tasks."""
    text = """
- hosts: all
  gather_facts: false
  tasks:
    - shell: rm -f /tmp/dask-over /tmp/dask-{{ inventory_hostname }}; echo $SSH_CONNECTION
    - shell: |
        touch /tmp/dask-{{ inventory_hostname }}
        while [ ! -e /tmp/dask-over ]; do sleep 0.05; done
      when: inventory_hostname in ['ada', 'cyd']
    - shell: echo $SSH_CONNECTION
"""
    ports: dict[str, int] = {}
    killed = threading.Event()

    def watch(event: Event) -> None:
        if not isinstance(event, HostFinished) or killed.is_set():
            return
        if event.status is Status.CHANGED:
            ports[event.host] = int(event.result["stdout"].split()[1])
        if len(ports) == 3 and event.status is Status.SKIPPED:
            killed.set()
            threading.Thread(target=_kill_workers, args=(play, dask, ports), daemon=True).start()

    recorder = play(text, sessions, watch)
    dask.add_workers(2)
    assert recorder.finished is not None
    assert recorder.last("ada").status is Status.UNREACHABLE
    assert "was lost" in recorder.last("ada").result["msg"]
    assert "may have been completed" in recorder.last("ada").result["msg"]
    assert [status for _, status, _ in recorder.results("bob")] == [
        Status.CHANGED,
        Status.SKIPPED,
        Status.CHANGED,
    ]
    assert recorder.finished.recap["bob"].unreachable == 0
    assert recorder.last("cyd").status is Status.CHANGED
    assert recorder.finished.exit_code == 4


def _kill_workers(play: Callable[..., Recorder], dask: DaskCluster, ports: dict[str, int]) -> None:
    wait_for_tasks = "while [ ! -e /tmp/dask-ada -o ! -e /tmp/dask-cyd ]; do sleep 0.05; done"
    task = f"{{shell: '{wait_for_tasks}'}}"
    play(f"- hosts: cyd\n  gather_facts: false\n  tasks: [{task}]\n", None)
    for host in ("ada", "bob"):
        dask.worker_with_port(ports[host]).kill()
    _touch(play, "over")


def test_a_scheduler_is_reached_over_tls_and_needs_workers(
    play: Callable[..., Recorder], tmp_path: Path
) -> None:
    authority = certificates.new_authority("dask test")
    server = certificates.new_peer(authority, ["127.0.0.1", "localhost"])
    client = certificates.new_client(authority, "operator")
    files = {}
    for name, text in {
        "ca": authority.certificate,
        "cert": server.certificate,
        "key": server.key,
        "client": client.certificate,
        "client-key": client.key,
    }.items():
        files[name] = tmp_path / f"{name}.pem"
        files[name].write_text(text)
    options = [
        f"--tls-{name}={files[part]}"
        for name, part in (("ca-file", "ca"), ("cert", "cert"), ("key", "key"))
    ]
    cluster = start_cluster(options, "tls")
    try:
        paths = (str(files[name]) for name in ("ca", "client", "client-key"))
        scheduler = Scheduler(cluster.address, *paths)
        with pytest.raises(UsageError, match="has no workers"):
            dask_sessions(scheduler)
        with pytest.raises(UsageError, match="no Dask scheduler answers"):
            dask_sessions(Scheduler(cluster.address.replace("tls", "tcp")))
        cluster.add_workers(1)
        sessions = dask_sessions(scheduler)
        recorder = play("- hosts: ada\n  gather_facts: false\n  tasks: [ping: ]\n", sessions)
        sessions.close()
        assert recorder.last("ada").status is Status.OK
    finally:
        cluster.stop()


def test_unreachable_schedulers_and_workers_of_another_version_are_refused(
    dask: DaskCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    with pytest.raises(UsageError, match=r"no Dask scheduler answers at tcp://127\.0\.0\.1:9"):
        monkeypatch.setattr("provision.transport.dask.scheduler.CONNECT_TIMEOUT", 1)
        dask_sessions(Scheduler("tcp://127.0.0.1:9"))
    identity = worker.identify()
    for key, value, message in (
        ("provision", "9.9", "has provision .*, not 9.9"),
        ("python", "3.99", "runs Python .*, this is 3.99"),
        ("agent", "other", "has another build of provision"),
    ):
        monkeypatch.setattr(
            "provision.transport.dask.scheduler.own_identity",
            lambda key=key, value=value: {**identity, key: value},
        )
        with pytest.raises(UsageError, match=message):
            dask_sessions(Scheduler(dask.address))


def _lines_without_times(text: str) -> list[str]:
    """Return the sorted lines of an output, without those that depend on time."""
    time_dependent = ("Finished in", "still running")
    return sorted(line for line in text.splitlines() if not line.startswith(time_dependent))


def test_the_command_prints_the_same_output_with_and_without_a_scheduler(
    dask: DaskCluster, hosts_file: Path, tmp_path: Path
) -> None:
    playbook = tmp_path / "book.yml"
    playbook.write_text("- hosts: all\n  gather_facts: false\n  tasks: [ping: ]\n")
    command = [sys.executable, "-m", "provision", "play", str(playbook), "-i", str(hosts_file)]
    scheduler = ["--scheduler", dask.address]
    remote = subprocess.run([*command, *scheduler], capture_output=True, text=True, check=False)
    local = subprocess.run(command, capture_output=True, text=True, check=False)
    assert remote.returncode == local.returncode == 0
    assert _lines_without_times(remote.stderr) == _lines_without_times(local.stderr) == []
    assert _lines_without_times(remote.stdout) == _lines_without_times(local.stdout)


def test_dask_is_not_imported_without_a_scheduler(tmp_path: Path) -> None:
    playbook = tmp_path / "book.yml"
    playbook.write_text("- hosts: localhost\n  connection: local\n  tasks: [ping: ]\n")
    script = (
        "import sys; from provision.cli.app import run; "
        f"assert run(['play', {str(playbook)!r}, '-i', 'localhost,']) == 0; "
        "print([m for m in sys.modules if m.startswith(('dask', 'distributed', "
        "'provision.transport.dask'))])"
    )
    result = subprocess.run(
        [sys.executable, "-c", script], capture_output=True, text=True, check=True
    )
    assert result.stdout.splitlines()[-1] == "[]"
