"""Test how a service is compared with the module's parameters, and how its Spec is updated."""

from typing import Any

import pytest

from provision.agent.docker.engine_api import Engine
from provision.agent.docker.registries import Credentials, login_header
from provision.agent.docker.service import Desired, with_digest
from provision.agent.modules import docker_swarm_service
from provision.agent.task import ModuleFailed, ModuleTask


class Registry:
    """A fake Engine that returns the image digests and IDs that a service needs."""

    def get(self, path, query=None):
        if path == "/networks":
            return [
                {"Id": "n-local", "Name": "web", "Scope": "local"},
                {"Id": "n-swarm", "Name": "web", "Scope": "swarm"},
                {"Id": "n-two", "Name": "two", "Scope": "swarm"},
            ]
        if path.startswith("/distribution/"):
            return {"Descriptor": {"digest": "sha256:" + "a" * 64}}
        raise AssertionError(path)

    def request(self, method, path, headers=None):
        return self.get(path)

    def find(self, path, query=None):
        # The Engine also finds a secret by the beginning of its ID.
        secret = {"ID": "s1", "Spec": {"Name": "password"}}
        return secret if path in ("/secrets/password", "/secrets/s") else None


def desired(**args):
    registry: Any = Registry()
    args = {"name": "web", "image": "busybox:1", **args}
    return Desired(docker_swarm_service.SPEC.validate(args, on_node=True), registry)


def spec_of(**args):
    return desired(**args).spec({})


def container(spec):
    return spec["TaskTemplate"]["ContainerSpec"]


ALL = {
    "command": "httpd -f",
    "args": ["-p", 80],
    "env": {"A": 1, "B": True, "C": None},
    "replicas": 3,
    "networks": ["two", {"name": "web", "aliases": ["b", "a"]}],
    "endpoint_mode": "dnsrr",
    "publish": [{"target_port": 80, "published_port": 8080, "mode": "host"}, {"target_port": 53}],
    "mounts": [
        {"source": "/a", "target": "/b", "readonly": True},
        {"type": "volume", "source": "v", "target": "/v", "driver_config": {"name": "local"}},
        {"type": "tmpfs", "target": "/t", "tmpfs_size": "1M"},
        {"source": "/c", "target": "/d", "non_recursive": True, "create_mountpoint": True},
        {"type": "volume", "source": "v", "target": "/w", "subpath": "a/b"},
        {"type": "volume", "target": "/own"},
    ],
    "secrets": [{"secret_name": "password", "mode": 256}],
    "healthcheck": {"test": "true", "interval": "1m"},
    "placement": {"constraints": ["b", "a"], "preferences": [{"spread": "node.labels.z"}]},
    "restart_config": {"condition": "none", "delay": "0s"},
    "update_config": {"parallelism": 0, "order": "start-first"},
    "limits": {"cpus": 1.5, "memory": "1G"},
    "hosts": {"db": "10.0.0.1"},
    "dns": ["9.9.9.9"],
    "labels": {"a": 1},
    "stop_grace_period": "1m",
    "init": True,
    "oom_score_adj": -5,
}


def test_a_new_spec_matches_its_arguments():
    assert desired(**ALL).differences(spec_of(**ALL)) == {}


def test_the_spec_has_the_format_of_the_engine():
    spec = spec_of(**ALL)
    assert spec["Mode"] == {"Replicated": {"Replicas": 3}}
    assert container(spec)["Command"] == ["httpd", "-f"]
    assert container(spec)["Args"] == ["-p", "80"]
    assert container(spec)["Env"] == ["A=1", "B=true", "C="]
    assert container(spec)["Hosts"] == ["10.0.0.1 db"]
    assert container(spec)["Healthcheck"] == {"Test": ["CMD-SHELL", "true"], "Interval": 60 * 10**9}
    assert container(spec)["Secrets"][0]["SecretID"] == "s1"
    assert container(spec)["Secrets"][0]["File"]["Mode"] == 0o400
    task = spec["TaskTemplate"]
    assert task["Networks"] == [
        {"Target": "n-swarm", "Aliases": ["a", "b"]},
        {"Target": "n-two"},
    ]
    assert task["Resources"]["Limits"] == {"NanoCPUs": 1500000000, "MemoryBytes": 2**30}
    assert task["Placement"]["Preferences"] == [{"Spread": {"SpreadDescriptor": "node.labels.z"}}]
    assert spec["EndpointSpec"]["Ports"][1]["PublishedPort"] == 8080


@pytest.mark.parametrize(
    ("requested", "changed"),
    [
        ({"image": "busybox:2"}, "image"),
        ({"env": ["A=2"]}, "env"),
        ({"env": []}, "env"),
        ({"replicas": 4}, "replicas"),
        ({"mode": "global"}, "mode"),
        ({"networks": ["two"]}, "networks"),
        ({"networks": ["two", "web"]}, "networks"),
        ({"publish": []}, "publish"),
        ({"mounts": [{"source": "/a", "target": "/b"}]}, "mounts"),
        ({"mounts": [{"type": "volume", "source": "v", "target": "/w"}]}, "mounts"),
        ({"oom_score_adj": 0}, "oom_score_adj"),
        ({"secrets": []}, "secrets"),
        ({"limits": {"memory": "2G"}}, "limits.memory"),
        ({"limits": {"memory": "0"}}, "limits.memory"),
        ({"placement": {"constraints": []}}, "placement.constraints"),
        ({"restart_config": {"max_attempts": 1}}, "restart_config.max_attempts"),
        ({"update_config": {"failure_action": "rollback"}}, "update_config.failure_action"),
        ({"init": False}, "init"),
        ({"labels": {}}, "labels"),
        ({"endpoint_mode": "vip"}, "endpoint_mode"),
        ({"stop_grace_period": "10s"}, "stop_grace_period"),
        ({"force_update": True}, "force_update"),
    ],
)
def test_each_difference_is_found_and_corrected(requested, changed):
    current_spec = spec_of(**ALL)
    desired_service = (
        desired(**{**ALL, **requested})
        if "image" in requested
        else desired(image=None, **requested)
    )
    assert list(desired_service.differences(current_spec)) == [changed]
    if changed != "force_update":
        assert desired_service.differences(desired_service.spec(current_spec)) == {}


@pytest.mark.parametrize(
    "requested",
    [
        {},
        {"image": "busybox:1"},
        {"env": ["C=", "B=true", "A=1"]},
        {"networks": [{"name": "web", "aliases": ["a", "b"]}, "two"]},
        {"placement": {"constraints": ["a", "b"]}},
        {"limits": {"memory": "1024M"}},
        {"healthcheck": {"interval": "60s"}},
        {"replicas": -1},
    ],
)
def test_equivalent_values_do_not_count_as_differences(requested):
    assert desired(**requested).differences(spec_of(**ALL)) == {}


def test_default_values_do_not_count_as_differences():
    defaults = {
        "endpoint_mode": "vip",
        "stop_grace_period": "10s",
        "env": {},
        "publish": [],
        "networks": [],
        "restart_config": {"condition": "any", "delay": "5s", "max_attempts": 0},
        "update_config": {"parallelism": 1, "failure_action": "pause", "order": "stop-first"},
        "limits": {"cpus": 0, "memory": "0"},
        "tty": False,
    }
    assert desired(**defaults).differences(spec_of()) == {}


def test_only_differing_settings_are_changed():
    current_spec = spec_of(**ALL)
    container(current_spec)["Isolation"] = "default"
    new_spec = desired(**{**ALL, "env": ["A=2"]}).spec(current_spec)
    container(current_spec)["Env"] = ["A=2"]
    assert new_spec == current_spec


def test_an_update_with_an_image_drops_what_the_task_omits():
    mounts = [{"source": "/a", "target": "/a"}]
    current_spec = spec_of(mounts=mounts, replicas=3, hostname="one")
    assert desired(hostname="one").differences(current_spec) == {}
    update = desired(hostname="two")
    assert list(update.differences(current_spec)) == ["hostname", "mounts"]
    new_spec = update.spec(current_spec)
    assert container(new_spec) == {"Image": "busybox:1", "Hostname": "two"}
    assert new_spec["Mode"] == current_spec["Mode"]


def test_a_pinned_digest_matches_the_image_name():
    current_spec = spec_of(image="busybox:1@sha256:" + "b" * 64)
    assert desired(image="busybox:1").differences(current_spec) == {}
    assert "image" in desired(image="busybox:1", resolve_image=True).differences(current_spec)
    assert "image" in desired(image="busybox:2").differences(current_spec)


def test_the_default_tag_is_latest():
    assert desired(image="busybox").differences(spec_of(image="busybox:latest")) == {}


def test_force_update_increases_the_counter():
    current_spec = spec_of()
    updated_spec = desired(force_update=True).spec(current_spec)
    assert updated_spec["TaskTemplate"]["ForceUpdate"] == 1
    assert desired(force_update=True).spec(updated_spec)["TaskTemplate"]["ForceUpdate"] == 2


@pytest.mark.parametrize("param", ["update_config", "rollback_config"])
def test_tasks_are_replaced_one_at_a_time_unless_parallelism_is_set(param):
    key = param.title().replace("_", "")
    for current in ({}, spec_of()):
        assert desired(**{param: {"delay": "1s"}}).spec(current)[key]["Parallelism"] == 1
    all_at_once = spec_of(**{param: {"parallelism": 0}})
    assert desired(**{param: {"delay": "1s"}}).spec(all_at_once)[key]["Parallelism"] == 0


@pytest.mark.parametrize(
    ("first", "requested", "expected"), [(2, None, 2), (None, None, 6), (2, 3, 3)]
)
def test_a_job_keeps_its_limit_of_concurrent_tasks(first, requested, expected):
    current = spec_of(mode="replicated-job", replicas=4, max_concurrent=first)
    job = desired(mode="replicated-job", replicas=6, max_concurrent=requested)
    assert job.spec(current)["Mode"]["ReplicatedJob"]["MaxConcurrent"] == expected
    assert ("max_concurrent" in job.differences(current)) == bool(requested)


def test_recreating_a_service_only_changes_its_mode():
    current_spec = spec_of(**ALL)
    new_spec = desired(image=None, mode="global").spec(current_spec)
    assert new_spec["Mode"] == {"Global": {}}
    assert new_spec["TaskTemplate"] == current_spec["TaskTemplate"]


@pytest.mark.parametrize(
    ("requested", "error"),
    [
        ({"networks": ["nowhere"]}, "no network nowhere"),
        ({"networks": [{"nam": "web"}]}, "must be a network's name"),
        ({"secrets": [{"secret_name": "other"}]}, "no secret other"),
        ({"mounts": [{"target": "/x"}]}, "needs a source"),
        ({"stop_grace_period": "soon"}, "stop_grace_period: 'soon'"),
        ({"limits": {"memory": "much"}}, "limits.memory: 'much'"),
    ],
)
def test_invalid_parameters_are_refused(requested, error):
    with pytest.raises(ModuleFailed, match=error):
        desired(**requested)


def test_facts_have_the_format_of_the_parameters():
    facts = desired(**ALL).facts(spec_of(**ALL))
    assert facts["limits"] == {"cpus": 1.5, "memory": 2**30, "pids": 0}
    assert (facts["mode"], facts["replicas"], facts["name"]) == ("replicated", 3, "web")
    assert facts["env"] == ["A=1", "B=true", "C="]


def test_resolving_an_image_sends_credentials_without_reporting_them(fake, docker_config):
    Credentials(str(docker_config)).store("reg:1", {"username": "u", "password": "SECRET"})
    fake.answers["GET", "/distribution/reg:1/app:2/json"] = (401, {"message": "denied"})
    engine = Engine(fake.host)
    with pytest.raises(ModuleFailed, match="denied") as failure:
        with_digest(engine, "reg:1/app:2", login_header("reg:1/app:2"))
    header = fake.last_headers["X-Registry-Auth"]
    assert header == login_header("reg:1/app")["X-Registry-Auth"]
    report = str((failure.value.message, failure.value.result, engine.calls))
    assert "SECRET" not in report and header not in report


def test_a_secret_is_not_found_by_the_beginning_of_an_id():
    with pytest.raises(ModuleFailed, match="there is no secret s in"):
        desired(secrets=[{"secret_name": "s"}])


def test_a_service_is_restored_if_its_replacement_cannot_be_created(fake, monkeypatch):
    spec = spec_of(mode="global")
    service = {"ID": "1", "Version": {"Index": 1}, "Spec": spec}
    fake.answers["GET", "/services/web"] = fake.answers["GET", "/services/1"] = (200, service)
    fake.answers["POST", "/services/1/update"] = (501, {"message": "mode change is not allowed"})
    fake.answers["DELETE", "/services/1"] = (200, b"")

    def refuse_once(body):
        fake.answers["POST", "/services/create"] = (201, {"ID": "2"})
        return {"message": "port is taken"}

    fake.answers["POST", "/services/create"] = (400, refuse_once)
    monkeypatch.setattr(docker_swarm_service, "require_manager", lambda engine: None)
    args = {"name": "web", "image": "busybox:1", "docker_host": fake.host}
    with pytest.raises(ModuleFailed, match=r"port is taken.*previous settings"):
        docker_swarm_service.run(ModuleTask(docker_swarm_service.SPEC.validate(args)))
    task = {**spec["TaskTemplate"], "Placement": {}, "Resources": {}}
    assert fake.requests[-1][-1] == {**spec, "TaskTemplate": task, "EndpointSpec": {}}
