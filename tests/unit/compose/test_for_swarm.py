"""The settings of today's Compose get their meaning in a swarm."""

import pytest

from provision.agent.docker.stack import stages
from provision.errors import DataError
from tests.unit.compose.todays_project import FILES, read


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def test_an_everyday_project_is_translated_without_a_warning(tmp_path):
    stack = read(FILES, pytest.fail).stack
    db, migrate, web, _ = stack.services
    task = web["TaskTemplate"]
    assert db["TaskTemplate"]["ContainerSpec"]["Image"] == "db:16"
    assert migrate["TaskTemplate"]["RestartPolicy"] == {"Condition": "none"}
    assert "Ports" not in migrate["EndpointSpec"]
    assert [port["PublishedPort"] for port in web["EndpointSpec"]["Ports"]] == [81]
    assert task["Resources"]["Limits"] == {"NanoCPUs": 5 * 10**8, "MemoryBytes": 64 << 20}
    assert task["Networks"][0]["Aliases"] == ["front", "web"]
    assert "PASSWORD=two words" in task["ContainerSpec"]["Env"]
    assert [
        m.get("Source") or m["TmpfsOptions"]["SizeBytes"] for m in task["ContainerSpec"]["Mounts"]
    ] == [f"{tmp_path}/shared/conf", 1 << 20, 2 << 20]
    assert stages([spec["Name"] for spec in stack.services], stack.dependencies) == [
        ([], ["st_db"]),
        (["st_db"], ["st_migrate"]),
        (["st_migrate"], ["st_web", "st_proxy"]),
    ]


def test_env_file_keeps_its_quotes_with_a_warning_that_has_no_value():
    warnings = []
    files = {".env": FILES[".env"], "compose.yaml": "services: {a: {image: a, env_file: .env}}"}
    assert '"two words" # for' in str(read(files, warnings.append).stack.services)
    (warning,) = warnings
    assert "PASSWORD" in warning
    assert "two words" not in warning


def test_one_run_reports_all_mistakes():
    text = """
services:
  a: {image: "a:${A:?}", ports: ["127.0.0.1:1:1", x], env_file: none, comand: x, usr: x}
  b: {image: B, volumes: ["rows:/data"], stop_grace_period: 5, extends: b}
  c: {build: ., depends_on: {c: {condition: service_healthy}}, mem_limit: 1k}
  d: {image: d, profiles: [other], env_file: unused}
"""
    with pytest.raises(DataError) as caught:
        read({"compose.yaml": text})
    parts = (
        "A is required",
        "keep it private",
        "'x' is not a port",
        "cannot read",
        "no 'comand'",
        "no 'usr'",
        "valid image name",
        "'rows' is not declared",
        "not a duration",
        "refers to itself",
        "c has no image",
        "depend on each other",
        "limits.memory",
    )
    assert [part for part in parts if part not in caught.value.render()] == []
    assert len(caught.value.others) == len(parts) - 1


def test_a_secret_of_a_build_stays_out_of_the_swarm():
    text = "{services: {a: {build: {secrets: [token]}}}, secrets: {token: {file: token}}}"
    project = read({"compose.yaml": text, "token": "x", "Dockerfile": ""}, build=True)
    assert (project.builds[0].secrets, project.stack.secrets) == ({"token": b"x"}, [])


def test_only_the_mistakes_of_other_profiles_are_ignored():
    text = (
        "secrets: {s: {file: none}}\nservices:\n  a: {profiles: [x], env_file: none, secrets: [s]}"
    )
    assert read({"compose.yaml": text + "\n  b: {image: b}"}).stack.secrets == []
    with pytest.raises(DataError, match="cannot read"):
        read({"compose.yaml": text + "\n  b: {image: b, env_file: none}"})
