"""The options of `provision service update` change a service's Spec."""

import shlex
from typing import Any

import pytest
from provision.cli.deprecated.changes import update
from provision.cli.deprecated.update_options import apply_settings

from provision.agent.docker.engine_api import Engine
from provision.errors import UsageError


def container_after(*command_lines: str) -> dict[str, Any]:
    return dict(spec_after(*command_lines)["TaskTemplate"]["ContainerSpec"])


def spec_after(*command_lines: str) -> dict[str, Any]:
    spec: dict[str, Any] = {"TaskTemplate": {"ContainerSpec": {}}}
    for line in command_lines:
        options = update.make_context("update", [*shlex.split(line), "web"]).params
        given = {name: value for name, value in options.items() if value not in (None, ())}
        apply_settings(given, spec, Engine("unix:///nonexistent"))
    return spec


def test_options_replace_values() -> None:
    assert container_after("--init --tty", "--no-init --args \"-c 'a b'\" --no-healthcheck") == {
        "Init": False,
        "TTY": True,
        "Args": ["-c", "a b"],
        "Healthcheck": {"Test": ["NONE"]},
    }
    spec = spec_after("--limit-cpu 0.5 --update-delay 2s --rollback-failure-action continue")
    assert spec["TaskTemplate"]["Resources"] == {"Limits": {"NanoCPUs": 500_000_000}}
    assert spec["UpdateConfig"] == {"Delay": 2 * 10**9}
    assert spec["RollbackConfig"] == {"FailureAction": "continue"}


def test_entries_are_added_replaced_and_removed_by_name(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("C", "inherited")
    container = container_after(
        "--env-add A=1 --env-add B=2 --host-add db:192.0.2.1 --container-label-add a=1",
        "--env-add A=3 --env-add C --env-rm B --host-add db:192.0.2.2 --container-label-add b",
        "--container-label-rm a --ulimit-add nofile=10:20",
    )
    assert container == {
        "Env": ["A=3", "C=inherited"],
        "Hosts": ["192.0.2.2 db"],
        "Labels": {"b": ""},
        "Ulimits": [{"Name": "nofile", "Soft": 10, "Hard": 20}],
    }


def test_ports_and_mounts_have_the_syntax_of_docker() -> None:
    spec = spec_after(
        "--publish-add 53:53/udp --publish-add published=8080,target=80,mode=host",
        "--publish-rm 53/udp --mount-add type=bind,src=/a,dst=/b,ro",
    )
    assert spec["EndpointSpec"]["Ports"] == [
        {"Protocol": "tcp", "TargetPort": 80, "PublishMode": "host", "PublishedPort": 8080}
    ]
    assert spec["TaskTemplate"]["ContainerSpec"]["Mounts"] == [
        {"Type": "bind", "Source": "/a", "Target": "/b", "ReadOnly": True}
    ]


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--env-rm A", "--env-rm: the service has no A"),
        ("--limit-pids -1", "--limit-pids: '-1' is not a whole number"),
        ("--update-order random", "not one of stop-first, start-first"),
        ("--publish-add 70000", "not a port"),
        ("--mount-add src=data", "has no target"),
        ("--mount-add target=/a,size=1", "'size' is not one of type"),
        ("--host-add db", "HOST:ADDRESS"),
    ],
)
def test_an_invalid_value_is_refused(options: str, message: str) -> None:
    with pytest.raises(UsageError, match=message):
        spec_after(options)
