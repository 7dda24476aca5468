"""Actions take the ``module_defaults`` of the module that they select."""

from typing import Any

import pytest

from provision.transport.target import Target
from tests.unit.runner.harness import Project
from tests.unit.runner.local_sessions import LocalSessions


def arguments_of(project: Project, task: str, defaults: str, **facts: str) -> dict[str, Any]:
    sessions = LocalSessions(lambda target, request: {"changed": False})
    sessions.get(Target("a", address="a")).facts.update(facts)
    recorded = project.tasks(f"- {task}\n  module_defaults: {defaults}", "a", sessions=sessions)
    assert recorded.exit_code == 0
    return sessions.calls[-1][2]


@pytest.mark.parametrize(
    ("module", "manager", "scope"),
    [
        ("systemd", "systemd", "user"),
        ("ansible.builtin.systemd", "systemd", "user"),
        ("systemd", "sysvinit", "system"),
        ("systemd_service", "systemd", "system"),
    ],
)
def test_service_takes_the_defaults_of_systemd_where_it_runs(project, module, manager, scope):
    defaults = f"{{{module}: {{scope: user}}}}"
    arguments = arguments_of(project, "service: {name: app}", defaults, service_mgr=manager)
    assert arguments["scope"] == scope


def test_the_task_and_the_defaults_of_service_take_precedence(project: Project) -> None:
    defaults = (
        "{service: {state: stopped}, systemd: {unit: other, state: started, enabled: '{{ true }}'}}"
    )
    arguments = arguments_of(project, "service: {name: app, use: systemd}", defaults)
    assert [arguments[name] for name in ("name", "state", "enabled")] == ["app", "stopped", True]


@pytest.mark.parametrize(("own", "state"), [("", "latest"), (", state: absent", "absent")])
def test_package_takes_the_defaults_of_apt(project: Project, own: str, state: str) -> None:
    defaults = "{apt: {state: latest, purge: true}}"
    arguments = arguments_of(project, f"package: {{name: app{own}}}", defaults, pkg_mgr="apt")
    assert (arguments["state"], arguments["purge"]) == (state, True)


def test_gather_facts_takes_the_defaults_of_setup(project: Project) -> None:
    arguments = arguments_of(project, "gather_facts:", "{setup: {gather_subset: [min]}}")
    assert arguments["gather_subset"] == ["min"]
