"""Tasks see the controller's files as if nothing were sent early, whichever host writes them."""

import os
import shutil
from collections import deque
from concurrent.futures import Future
from pathlib import Path
from typing import Any

import pytest
import yaml
from hypothesis import HealthCheck, given
from hypothesis import strategies as st

from provision.runner.events import HostFinished, ItemFinished
from provision.runner.strategies.pipelining import Pipeline, PipeliningExecutor
from provision.templating import Scope
from provision.transport.session import Reply, Request
from provision.transport.target import Become, Target
from tests.examples import IS_FULL_SIZE, examples
from tests.unit.runner.harness import Project, as_new_process
from tests.unit.runner.local_sessions import LocalSession, LocalSessions
from tests.unit.runner.strategies.test_pipelining import accepting, chains

HOSTS = {
    "local": "ansible_connection=local",
    "itself": "",  # an SSH host that is the controller
    "far": "",
    "other": "",
}
CONTROLLERS = ("local", "itself")

# In these tasks, FILE is a file of the controller, NEW a unique text, and SEEN a file of the task's
# host. Every file is valid as a template and as a file of variables.
DIRECT_WRITERS = {
    "copy": {"copy": {"dest": "FILE", "content": "value: NEW"}},
    "remove": {"file": {"path": "FILE", "state": "absent"}},
    "shell": {"shell": "echo 'value: NEW' > FILE"},
    "counting loop": {
        "lineinfile": {"path": "FILE", "line": "# {{ lookup('file', 'FILE') | length }}"},
        "loop": [1, 2, 3],
    },
    "guarded loop": {
        "lineinfile": {"path": "FILE", "line": "value: NEW{{ item }}", "create": True},
        "loop": [1, 2],
        "when": "is_missing",
        "vars": {"is_missing": "{{ 'FILE' is not exists }}"},
    },
    "judged loop": {
        "file": {"path": "FILE", "state": "{{ item }}"},
        "loop": ["absent", "touch", "absent"],
        "changed_when": "'FILE' is exists",
    },
    "loop through hostvars": {
        "lineinfile": {"path": "FILE", "line": "# {{ hostvars[inventory_hostname].size_NAME }}"},
        "loop": [1, 2],
    },
}
"""They write to the controller if their host is the controller."""
WRITERS = {
    "delegation": {**DIRECT_WRITERS["copy"], "delegate_to": "localhost"},
    "connection": {**DIRECT_WRITERS["copy"], "vars": {"ansible_connection": "local"}},
    "fetch": {"fetch": {"src": "{{ playbook_dir }}/fetched", "dest": "FILE", "flat": True}},
    "lookup": {"ping": {"data": "{{ lookup('pipe', 'echo value: NEW > FILE') }}"}},
    "variable of one host": {"ping": {"data": "{{ write_NAME | default('') }}"}},
    "template": {"template": {"src": "write-NAME.j2", "dest": "SEEN"}},
}
"""They write to the controller from any host."""
READERS = {
    "test": {"copy": {"dest": "SEEN", "content": "x"}, "when": "'FILE' is exists"},
    "negated test": {"copy": {"dest": "SEEN", "content": "x"}, "when": "'FILE' is not file"},
    "select": {"copy": {"dest": "SEEN", "content": "{{ ['FILE'] | select('exists') | length }}x"}},
    "lookup": {"copy": {"dest": "SEEN", "content": "{{ lookup('file', 'FILE') }}"}},
    "filter plugin": {"copy": {"dest": "SEEN", "content": "{{ 'FILE' | content_of }}"}},
    "variable": {"copy": {"dest": "SEEN", "content": "{{ size_NAME }}x"}},
    "source": {"copy": {"dest": "SEEN", "src": "FILE"}},
    "template": {"template": {"dest": "SEEN", "src": "FILE"}},
    "include": {"template": {"dest": "SEEN", "src": "include-NAME.j2"}},
    "extends": {"template": {"dest": "SEEN", "src": "extends-NAME.j2"}},
    "test in a template": {"template": {"dest": "SEEN", "src": "test-NAME.j2"}},
    "vars_files": {"copy": {"dest": "SEEN", "content": "{{ value | default('none') }}"}},
    "include_vars": {"include_vars": {"file": "FILE", "name": "included"}},
    "changed_when": {"ping": {}, "changed_when": "'FILE' is exists"},
    "name": {"ping": {}, "name": "{{ 'FILE' is exists }}"},
    "module": {"copy": {"dest": "SEEN", "src": "FILE", "remote_src": True}},
    "nothing": {"ping": {}},
}
FILES = {
    "write-NAME.j2": "{{ lookup('pipe', 'echo value: template > FILE') }}",
    "include-NAME.j2": "{% include 'FILE' %}",
    "extends-NAME.j2": "{% extends 'FILE' %}",
    "test-NAME.j2": "{{ 'FILE' is exists }}",
    "group_vars/all/NAME.yml": "size_NAME: \"{{ lookup('file', 'FILE') | length }}\"",
    "host_vars/other/NAME.yml": "write_NAME: \"{{ lookup('pipe', 'echo value: other > FILE') }}\"",
    "fetched": "value: fetched",
    "filter_plugins/content.py": (
        "class FilterModule:\n"
        "    def filters(self):\n"
        "        return {'content_of': lambda path: open(path).read()}\n"
    ),
}


class SlowSession(LocalSession):
    """Runs a request only when its reply is needed. ``LocalSession`` runs it at once."""

    def __init__(self, *args: Any) -> None:
        super().__init__(*args)
        self._queue: deque[tuple[Request, Future[Reply]]] = deque()

    def submit(self, request: Request) -> Future[Reply]:
        future: Future[Reply] = Future()

        def result(timeout: float | None = None) -> Reply:
            while not future.done():
                next_request, reply = self._queue.popleft()
                reply.set_result(LocalSession.submit(self, next_request).result())
            return Future.result(future)

        future.result = result  # type: ignore[method-assign]
        self._queue.append((request, future))
        return future


class Machines(LocalSessions):
    """Sessions in which the host ``itself`` has the controller's host name."""

    def __init__(self, session_class: type[LocalSession], **options: Any) -> None:
        super().__init__(**options)
        self._session_class = session_class

    def get(self, target: Target, become: Become | None = None) -> LocalSession:
        session = self._session_class(self, target, become)
        if target.name == "itself":
            session.facts["hostname"] = os.uname().nodename.split(".")[0]
        return self._open.setdefault((target, become), session)


def filled(text: str, folder: Path, name: str) -> str:
    return text.replace("FILE", f"{folder}/state/{name}").replace("NAME", name)


def writing(task: dict[str, Any], host: str) -> dict[str, Any]:
    """Run a task on one host only, because the order of hosts within a task is open."""
    conditions = [f"inventory_hostname == '{host}'", *filter(None, [task.get("when")])]
    return {**task, "when": conditions}


def reading(kind: str) -> dict[str, Any]:
    """Return a task that reads. Only the controller's own modules can see its files."""
    if kind == "module":
        return {**READERS[kind], "when": f"inventory_hostname in {list(CONTROLLERS)}"}
    return READERS[kind]


def observe(
    project: Project, hosts: list[str], tasks: list[Any], session_class: type[LocalSession]
) -> tuple[Any, ...]:
    """Run tasks, each with the name of its file. Return all results and the content of files."""
    folder = project.folder
    shutil.rmtree(folder / "state", ignore_errors=True)
    project.write("state/one", "value: first\n")
    for name in ("one", "two"):
        for path, text in FILES.items():
            project.write(filled(path, folder, name), filled(text, folder, name))
    lines = []
    for number, (task, name) in enumerate(tasks):
        text = yaml.safe_dump([task], width=1000, default_style='"').replace("NEW", f"new{number}")
        text = text.replace("SEEN", f"{folder}/state/seen-{number}-{{{{ inventory_hostname }}}}")
        lines += filled(text, folder, name).splitlines()
    uses_vars_files = any(task is READERS["vars_files"] for task, _ in tasks)
    header = ["- hosts: all", "  gather_facts: false", "  ignore_errors: true"]
    header += ["  vars_files: [state/one]"] if uses_vars_files else []
    # Only an open session tells that its host is another machine.
    header += ["  tasks:", "  - command: 'true'"]
    run = project.play(
        "\n".join([*header, *(f"  {line}" for line in lines)]),
        inventory="\n".join(f"{host} {HOSTS[host]}" for host in hosts),
        sessions=Machines(session_class),
    )
    assert run.exit_code == 0
    results = [event for event in run.events if isinstance(event, HostFinished | ItemFinished)]
    statuses = {host: [e.status for e in results if e.host == host] for host in hosts}
    contents = {path.name: path.read_text() for path in (folder / "state").iterdir()}
    return run.titles(), statuses, contents


def compare(project: Project, hosts: list[str], tasks: list[Any]) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Pipeline, "_send", lambda *arguments: [])
        patch.setattr(PipeliningExecutor, "_iterate", lambda self, items: iter(items))
        patch.setattr(Scope, "uses", lambda self, key: None)  # no variable is cached
        expected = observe(project, hosts, tasks, LocalSession)
    assert observe(project, hosts, tasks, LocalSession) == expected
    assert observe(project, hosts, tasks, SlowSession) == expected


@st.composite
def playbooks(draw: st.DrawFn) -> tuple[list[str], list[Any]]:
    hosts = draw(st.lists(st.sampled_from(list(HOSTS)), min_size=1, max_size=3, unique=True))
    writers = [writing(task, host) for task in WRITERS.values() for host in hosts]
    for host in sorted(set(hosts) & set(CONTROLLERS)):
        writers += [writing(task, host) for task in DIRECT_WRITERS.values()]
    readers = [reading(kind) for kind in READERS]
    task = st.sampled_from(writers) | st.sampled_from(readers)
    name = st.sampled_from(["one", "two"])
    return hosts, draw(st.lists(st.tuples(task, name), min_size=3, max_size=9))


@pytest.mark.scaled
@examples(300 if IS_FULL_SIZE else 12, suppress_health_check=list(HealthCheck))
@given(playbooks())
def test_generated_playbooks_have_the_result_of_sending_nothing_early(project, playbook) -> None:
    compare(project, *playbook)


@pytest.mark.scaled
@examples(100 if IS_FULL_SIZE else 5, suppress_health_check=list(HealthCheck))
@given(playbooks())
def test_generated_playbooks_have_one_result_with_an_empty_and_a_full_cache(
    project, monkeypatch, playbook
) -> None:
    cache = project.folder / "cache"
    shutil.rmtree(cache, ignore_errors=True)
    results = []
    for setting in ("off", cache, cache):
        monkeypatch.setenv("PROVISION_TEMPLATE_CACHE", str(setting))
        with as_new_process():
            results.append(observe(project, *playbook, LocalSession))
    assert results[0] == results[1] == results[2]
    if any("when" in task for task, _ in playbook[1]):
        assert any(cache.iterdir())


@pytest.mark.parametrize("hosts", [["local"], ["itself"], ["far", "itself"], ["itself", "local"]])
def test_each_reader_sees_earlier_writes_and_no_later_ones(project: Project, hosts) -> None:
    create = writing(DIRECT_WRITERS["copy"], hosts[-1]), "two"
    remove = writing(DIRECT_WRITERS["remove"], hosts[-1]), "two"
    tasks = []
    for kind in sorted(READERS.keys() - {"vars_files"}):
        tasks += [create, (reading(kind), "two"), remove, (reading(kind), "two")]
    compare(project, hosts, tasks)


def test_a_source_waits_for_each_way_in_which_another_host_writes(project: Project) -> None:
    tasks = []
    for task in WRITERS.values():
        tasks += [(writing(task, "other"), "one"), (READERS["source"], "one")]
    compare(project, ["far", "other"], tasks)


@pytest.mark.parametrize("host", CONTROLLERS)
def test_the_items_of_a_loop_see_each_others_files(project: Project, host: str) -> None:
    tasks = [(DIRECT_WRITERS[kind], "one") for kind in ("counting loop", "loop through hostvars")]
    tasks += [(DIRECT_WRITERS[kind], "two") for kind in ("guarded loop", "judged loop")]
    compare(project, [host], tasks)


@pytest.mark.parametrize("hosts", [["local"], ["far", "local"]])
def test_a_changed_file_of_vars_files_is_read_again(project: Project, hosts) -> None:
    read = READERS["vars_files"], "one"
    tasks = [read, (writing(DIRECT_WRITERS["copy"], "local"), "one"), read]
    compare(project, hosts, tasks)
    seen = [(project.folder / f"state/seen-{number}-{hosts[0]}").read_text() for number in (0, 2)]
    assert seen == ["first", "new1"]


def test_a_source_waits_for_a_task_that_only_other_hosts_reach(project: Project) -> None:
    source = project.write("source", "old")
    tasks = f"""
        - command: "true"
        - ping:
        - copy: {{dest: {source}, content: new}}
          delegate_to: localhost
          tags: "{{{{ 'never' if inventory_hostname == 'a' else 'always' }}}}"
        - copy: {{src: {source}, dest: "{source}-{{{{ inventory_hostname }}}}"}}
    """
    project.tasks(tasks, "web")
    assert (project.folder / "source-a").read_text() == "new"


@pytest.mark.parametrize(("reader", "kind"), [("far", "source"), ("itself", "module")])
def test_the_controller_overtakes_no_other_host(project: Project, reader: str, kind: str) -> None:
    read = writing({"copy": READERS[kind]["copy"]}, reader), "one"
    write = writing(DIRECT_WRITERS["copy"], "local"), "one"
    compare(project, [reader, "local"], [(READERS["nothing"], "one"), read, write, read, write])


def test_a_tag_sees_the_file_of_an_earlier_task(project: Project) -> None:
    tags = "{{ 'always' if 'FILE' is exists else 'never' }}"
    write = DIRECT_WRITERS["copy"]
    tasks = [write, {**write, "tags": tags}, DIRECT_WRITERS["remove"], READERS["nothing"]]
    compare(project, ["local"], [(task, "two") for task in tasks])


def test_a_source_waits_for_another_hosts_include(project: Project) -> None:
    """Hosts take turns with the tasks of different files."""
    source = project.write("source", "old")
    write = f"copy: {{dest: {source}, content: new}}, delegate_to: localhost"
    project.write("a.yml", f"- ping:\n- {{{write}}}")
    project.write("b.yml", f"- ping:\n- copy: {{src: {source}, dest: {source}-b}}")
    project.tasks("- command: 'true'\n- include_tasks: '{{ inventory_hostname }}.yml'", "web")
    assert (project.folder / "source-b").read_text() == "new"


ORDINARY_ROLE = """
    - command: "true"
    - file: {path: one, state: touch}
    - template: {src: t.j2, dest: two}
    - copy: {src: t.j2, dest: three}
      when: playbook_dir is directory
    - authorized_key: {user: root, path: four, key: "{{ lookup('file', 't.j2') }}"}
"""


def test_other_machines_still_get_their_files_in_one_series(project: Project) -> None:
    project.write("t.j2", "{{ inventory_hostname | upper }}")
    run = project.tasks(ORDINARY_ROLE, sessions=accepting())
    assert chains(run, "a")[1:] == [["one", "two", "three", "four"]] == chains(run, "c")[1:]


def test_other_machines_still_get_all_items_of_a_loop_at_once(project: Project) -> None:
    waiting: list[int] = []

    def hook(target: Target, request: Request) -> dict[str, Any]:
        waiting.append(len(sessions.get(target)._queue))
        return {"changed": False}

    sessions = Machines(SlowSession, hook=hook)
    project.tasks(
        """
        - command: "true"
        - lineinfile: {path: one, line: "{{ hostvars[item].group_names }}{{ item is exists }}"}
          loop: [a, b, c]
        """,
        "a",
        sessions=sessions,
    )
    assert waiting == [0, 2, 1, 0]
