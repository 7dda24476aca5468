"""The number of function calls grows linearly with the size of the input."""

import sys
import threading
from collections.abc import Callable
from functools import partial
from types import FrameType
from typing import Any

import pytest

from tests.unit.runner.harness import Project

Run = Callable[[Project, int], object]


def hosts(count: int) -> str:
    return "[web]\n" + "".join(f"h{n} n={n}\n" for n in range(count)) + 'a d="{{ n | int + 1 }}"\n'


def looped_include(project: Project, size: int) -> object:
    project.write("one.yml", "- set_fact: {last: '{{ item }}'}\n")
    tasks = f"- include_tasks: one.yml\n  loop: '{{{{ range({size}) | list }}}}'\n"
    return project.tasks(tasks, hosts="a")


def registered_loop(project: Project, size: int) -> object:
    tasks = f"""
- set_fact: {{x: "{{{{ item }}}}"}}
  loop: "{{{{ range({size}) | list }}}}"
  register: r
- debug: {{msg: "{{{{ r.results | length }}}}"}}
"""
    return project.tasks(tasks, hosts="a")


def hostvars(project: Project, size: int) -> object:
    text = "{% for h in groups.web %}{{ hostvars[h].n | default('') }}{% endfor %}"
    return project.tasks(f'- debug: {{msg: "{text}"}}', hosts="a", inventory=hosts(size))


def long_template(project: Project, size: int) -> object:
    project.write("long.j2", "{{ inventory_hostname }} {% if true %}x{% endif %}\n" * size)
    return project.tasks("- debug: {msg: \"{{ lookup('template', 'long.j2') }}\"}", hosts="a")


def many_hosts(project: Project, size: int) -> object:
    tasks = "- debug: {msg: '{{ inventory_hostname }}'}\n  when: inventory_hostname != 'a'\n"
    return project.tasks(tasks, hosts="web:!nothing", inventory=hosts(size) + "[nothing]\n")


def many_tasks(project: Project, size: int) -> object:
    return project.tasks("- set_fact: {x: 1}\n" * size, hosts="a")


def added_hosts(project: Project, size: int) -> object:
    tasks = f"""
- add_host: {{name: "new{{{{ item }}}}", groups: [added, "group{{{{ item }}}}"]}}
  loop: "{{{{ range({size}) | list }}}}"
- assert: {{that: groups.added | length == {size}}}
"""
    return project.tasks(tasks, hosts="a")


def grouped_hosts(project: Project, size: int) -> object:
    tasks = "- group_by: {key: 'group_{{ inventory_hostname }}', parents: grouped}\n"
    return project.tasks(tasks, hosts="web", inventory=hosts(size))


@pytest.mark.parametrize(
    "run",
    [
        *(looped_include, registered_loop, hostvars, long_template, many_hosts, many_tasks),
        *(added_hosts, grouped_hosts),
    ],
)
def test_twice_the_input_needs_at_most_twice_the_calls(project: Project, run: Run) -> None:
    run(project, 3)  # the first run also imports modules and fills caches
    small, middle, large = (count_calls(partial(run, project, size)) for size in (30, 60, 120))
    # The ratio is 2 for linear growth and 4 for quadratic growth.
    assert (large - middle) / (middle - small) < 2.6


def count_calls(work: Callable[[], Any]) -> int:
    """Count the function calls that ``work`` makes, including those in threads that it starts."""
    count = 0

    def count_call(frame: FrameType, event: str, argument: object) -> None:
        nonlocal count
        count += event in ("call", "c_call")

    previous_profiler = sys.getprofile()
    threading.setprofile(count_call)
    sys.setprofile(count_call)
    try:
        work()
    finally:
        sys.setprofile(previous_profiler)
        threading.setprofile(previous_profiler)
    return count
