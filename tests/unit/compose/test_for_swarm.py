"""The settings of today's Compose get their meaning in a swarm."""

import pytest

from provision.errors import DataError
from provision.stacks.planning.rollout import stages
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


def test_the_objection_to_quotes_in_an_env_file_has_no_value():
    files = {".env": FILES[".env"], "compose.yaml": "services: {a: {image: a, env_file: .env}}"}
    stack = read(files, pytest.fail).stack
    assert '"two words" # for' in str(stack.services)
    (objection,) = stack.objections["st_a"]
    assert "PASSWORD" in objection.warning
    assert "two words" not in objection.warning


def test_one_run_reports_all_mistakes():
    text = """
services:
  a: {image: "a:${A:?}", ports: ["192.0.2.1:1:1", x], env_file: none, comand: x, usr: x}
  b: {image: B, volumes: ["rows:/data"], stop_grace_period: 5, extends: b}
  c: {build: ., mem_limit: 1k}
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
        "limits.memory",
    )
    assert [part for part in parts if part not in caught.value.render()] == []
    assert len(caught.value.others) == len(parts) - 1


@pytest.mark.parametrize(
    ("setting", "reason"),
    [
        ("depends_on: {db: {condition: service_healthy}}", "'db', which is not in this deployment"),
        ("depends_on: {a: {condition: service_healthy}}", "a does not wait for a"),
        ("depends_on: {b: {condition: healthy}}", "condition"),
        ("depends_on: {b: {timeout: 3}}", "no 'timeout'"),
        ("shm_size: plenty", "shm_size"),
        ("container_name: [x]", "container_name"),
    ],
)
def test_a_setting_that_a_running_service_may_have_ignored_gets_an_objection(setting, reason):
    text = "services: {b: {image: b}, a: {image: a, MORE}}"
    stack = read({"compose.yaml": text.replace("MORE", setting)}, pytest.fail).stack
    plain = read({"compose.yaml": text.replace("MORE", "")}).stack
    assert stack.services == plain.services
    assert set(stack.dependencies.get("st_a", {}).values()) <= {"started"}
    (objection,) = stack.objections["st_a"]
    assert reason in objection.warning and "compose.yaml:1" in objection.warning


def test_dependencies_without_a_wait_get_no_objection():
    text, warnings = "services: {b: {image: b, depends_on: [db]}, a: {image: a, depends_on: b}}", []
    stack = read({"compose.yaml": text}, warnings.append).stack
    assert (stack.dependencies, stack.objections) == ({"st_a": {"st_b": "started"}}, {})
    (warning,) = warnings
    assert "'db', which is not in this deployment" in warning


def test_cycles_lose_only_their_weakest_dependencies():
    text = """
services:
  web: {image: a, depends_on: {migrate: {condition: service_completed_successfully}}}
  migrate: {image: a, depends_on: {db: {condition: service_healthy}}}
  db: {image: a, depends_on: [web]}
  ping: {image: a, depends_on: {pong: {condition: service_healthy}}}
  pong: {image: a, depends_on: {ping: {condition: service_healthy}, other: {required: false}}}
"""
    warnings = []
    stack = read({"compose.yaml": text}, warnings.append).stack
    assert stack.dependencies == {
        "st_web": {"st_migrate": "completed"},
        "st_migrate": {"st_db": "healthy"},
    }
    assert (len(warnings), stack.objections.keys()) == (1, {"st_ping", "st_pong"})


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


def translated(settings, warn=pytest.fail):
    return read({"compose.yaml": f"services: {{a: {{image: a, {settings}}}}}"}, warn).stack.services


@pytest.mark.parametrize(
    "port",
    [
        "'127.0.0.1:81:80'",
        "'[::1]:81:80'",
        "'::1:81:80'",
        "'127.0.1.1:81-82:80-81'",
        "{host_ip: '::1', published: 81, target: 80, mode: host}",
    ],
)
def test_a_port_on_loopback_stays_unpublished(port):
    notes = []
    assert translated(f"ports: [{port}, '9:9']", notes.append) == translated("ports: ['9:9']")
    (note,) = notes
    assert "at a:80" in note and "provision ssh -L 81:ADDRESS:80 NODE" in note


@pytest.mark.parametrize(
    ("written", "meant"),
    [
        ("entrypoint: []", "entrypoint: ['']"),
        ("entrypoint: ''", "entrypoint: ['']"),
        ("command: ['^(a|b)$', $(date)]", "command: ['^(a|b)$$', $$(date)]"),
        ("hostname: $COMPOSE_PROJECT_NAME", "hostname: st"),
        ("cpu_quota: 25000, cpu_period: 50000", "cpus: 0.5"),
        ("ports: ['1:1', '1:1'], volumes: [/a, /a]", "ports: ['1:1'], volumes: [/a]"),
        ("healthcheck: {test: x, disable: true}", "healthcheck: {test: [NONE]}"),
        (
            "deploy: {restart_policy: {condition: always}}",
            "deploy: {restart_policy: {condition: any}}",
        ),
    ],
)
def test_a_spelling_of_docker_compose_has_its_meaning(written, meant):
    assert translated(written) == translated(meant)


def test_tuning_is_ignored_with_a_warning():
    warnings = []
    assert translated("memswap_limit: 1g, cpu_shares: 2", warnings.append) == translated("")
    assert len(warnings) == 2


@pytest.mark.parametrize(("option", "driver"), [("name", "overlay"), ("enable_icc", "bridge")])
def test_a_bridge_becomes_an_overlay_unless_it_restricts_access(option, driver):
    network = f"{{driver: bridge, driver_opts: {{com.docker.network.bridge.{option}: x}}}}"
    text = f"services: {{a: {{image: a}}}}\nnetworks: {{default: {network}}}"
    assert read({"compose.yaml": text}).stack.networks[0]["body"]["Driver"] == driver
