"""The catalog imports modules on demand, even if several threads request them at once."""

import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from provision.runner.catalog import LazyCatalog


@pytest.mark.parametrize(
    ("name", "short"),
    [
        ("copy", "copy"),
        ("ansible.builtin.template", "template"),
        ("ansible.legacy.command", "command"),
        ("community.docker.docker_swarm", "docker_swarm"),
        ("ansible.builtin.systemd_service", "systemd"),
        ("include_tasks", "include_tasks"),
        ("assert", "assert"),
    ],
)
def test_modules_are_found_by_short_and_full_names(name: str, short: str) -> None:
    module = LazyCatalog().find(name)
    assert module is not None
    assert module.name == short


@pytest.mark.parametrize(
    "name", ["nothing_like_it", "community.docker.docker_swrm", "ansible.builtin.x.y"]
)
def test_unknown_modules_are_not_found(name: str) -> None:
    assert LazyCatalog().find(name) is None


def test_suggestions_include_modules_that_are_not_imported() -> None:
    assert LazyCatalog().suggest("docker_swam") == "docker_swarm"
    assert {"debug", "copy", "docker_swarm"} <= set(LazyCatalog().names())


def test_threads_get_the_same_module(monkeypatch: pytest.MonkeyPatch) -> None:
    catalog = LazyCatalog()
    barrier = threading.Barrier(4)
    import_module = catalog._import

    def import_after_barrier(name: str) -> None:
        barrier.wait(10)
        import_module(name)

    monkeypatch.setattr(catalog, "_import", import_after_barrier)
    with ThreadPoolExecutor(4) as threads:
        modules = list(threads.map(catalog.find, ["gather_facts"] * 4))
    assert all(spec is not None and spec.name == "gather_facts" for spec in modules)


def test_only_requested_modules_are_imported() -> None:
    code = (
        "import sys; from provision.runner.catalog import catalog; catalog().find('stat');"
        "print([m for m in sys.modules if m.startswith('provision.agent.modules.')])"
    )
    process = subprocess.run(
        [sys.executable, "-c", code], capture_output=True, text=True, check=True
    )
    assert process.stdout.strip() == "['provision.agent.modules.stat']"
