"""Deploy stacks from compose files on a swarm of two nodes."""

import json
import re

import pytest

from provision.compose import Source, load_stack
from provision.errors import DataError
from tests.software import NO_REGISTRY

from .archives import make_image
from .swarms import remove_swarm

pytestmark = pytest.mark.node

IMAGE = "provision-stack:{}"
FILE = """
version: "3.8"
services:
  web:
    image: provision-stack:${TAG:-1}
    command: sleep 10000
    environment: {A: 1}
    networks: {front: {aliases: [www]}}
    secrets: [password]
    configs: [{source: page, target: /page}]
    volumes: ["data:/data", {type: tmpfs, target: /t, tmpfs: {size: 1M}}]
    healthcheck: {test: "true", interval: 2s}
    ulimits: {nofile: 1000}
    stop_grace_period: 1s
    deploy:
      replicas: ${N:-2}
      endpoint_mode: dnsrr
      resources: {limits: {memory: 30M, pids: 50}}
      restart_policy: {delay: 500ms}
      update_config: {parallelism: 2, monitor: 1s, failure_action: rollback}
      placement: {preferences: [{spread: node.labels.zone}]}
  side: {image: "provision-stack:1", stop_grace_period: 0s}
networks: {front: {attachable: true}}
volumes: {data: {labels: {a: b}}}
secrets: {password: {environment: PASSWORD}}
configs: {page: {content: "one $$"}}
"""
NAME = "provision-shop"


@pytest.fixture(scope="module")
def manager(docker_nodes, call):
    remove_swarm(call, docker_nodes)
    first, second, _ = docker_nodes
    for node in (first, second):
        for tag in (1, 2):
            archive = f"/root/provision-stack-{tag}.tar"
            make_image(call, node, IMAGE.format(tag), archive, mark=str(tag))
            assert "failed" not in call(node, "docker_image_load", path=archive)
    created = call(first, "docker_swarm", advertise_addr=first.address)
    joined = call(
        second,
        "docker_swarm",
        state="join",
        join_token=created["swarm_facts"]["JoinTokens"]["Worker"],
        remote_addrs=[first.address],
    )
    assert "failed" not in joined, joined
    yield first
    remove_swarm(call, docker_nodes)


@pytest.fixture
def deploy(manager, call):
    """Provide a function that runs docker_stack with the text of a compose file."""

    def refuse_file(path, at):
        raise DataError(f"no {path}", at=at)

    def deploy(text=FILE, variables=None, check=False, **options):
        environment = {"PASSWORD": "sesame", **(variables or {})}
        stack = load_stack(NAME, [Source(text, "stack.yml", "/", refuse_file)], environment)
        args = {"name": NAME, "detach": False, "wait_timeout": 180, **stack.data(), **options}
        return call(manager, "docker_stack", check=check, diff=True, **args)

    yield deploy
    call(manager, "docker_stack", name=NAME, state="absent", absent_retries=60)


def secret_names(call, manager):
    result = call(manager, "shell", cmd="docker secret ls --format '{{.Name}}'")
    return sorted(result["stdout"].split())


def test_a_stack_is_deployed_changed_pruned_and_removed(deploy, manager, call):
    assert deploy(check=True)["changed"]
    assert call(manager, "docker_stack_info")["results"] == []
    created = deploy()
    assert "failed" not in created, created
    assert "sesame" not in str(created)
    unchanged = deploy()
    assert (unchanged["changed"], unchanged["actions"]) == (False, [])
    assert unchanged["diff"] == {"before": {}, "after": {}}
    assert call(manager, "docker_stack_info")["results"][0]["Services"] == "2"
    tasks = call(manager, "docker_stack_task_info", name=NAME)["results"]
    running = [task for task in tasks if task["CurrentState"].startswith("Running")]
    assert sorted(task["Name"] for task in running) == [
        f"{NAME}_side.1",
        f"{NAME}_web.1",
        f"{NAME}_web.2",
    ]

    scaled = deploy(variables={"N": "1"}, detach=True)
    assert list(scaled["stack_spec_diff"]) == [f"{NAME}_web"]
    assert scaled["diff"]["after"][f"{NAME}_web"]["Mode.Replicated"] == {"Replicas": 1}

    # New content creates a new secret. The old one is kept while a rollback needs it.
    first_secret = secret_names(call, manager)
    assert deploy(variables={"N": "1", "PASSWORD": "second"}, detach=True)["changed"]
    two_secrets = secret_names(call, manager)
    assert len(two_secrets) == 2
    assert set(first_secret) < set(two_secrets)
    assert deploy(variables={"N": "1", "PASSWORD": "third"}, detach=True)["changed"]
    last_secrets = secret_names(call, manager)
    assert len(last_secrets) == 2
    assert not set(first_secret) & set(last_secrets)

    side_service = call(manager, "docker_swarm_service_info", name=f"{NAME}_side")
    assert side_service["exists"]
    without_side = FILE.replace("  side:", "  x-side:")
    without_side = "\n".join(line for line in without_side.splitlines() if "x-side" not in line)
    variables = {"N": "1", "PASSWORD": "third"}
    assert not deploy(without_side, variables=variables, detach=True)["changed"]
    pruned = deploy(without_side, variables=variables, prune=True, detach=True)
    assert f"Removed service {NAME}_side" in pruned["actions"]

    removed = call(manager, "docker_stack", name=NAME, state="absent", absent_retries=60)
    assert removed["changed"], removed
    assert secret_names(call, manager) == []
    assert not call(manager, "docker_stack", name=NAME, state="absent")["changed"]
    assert not call(manager, "docker_network_info", name=f"{NAME}_front")["exists"]


def test_no_change_of_a_placement_crashes_the_manager_or_replaces_a_task(deploy, manager, call):
    def shell(command, **options):
        result = call(manager, "shell", cmd=command, **options)
        assert result["rc"] == 0, result
        return result["stdout"]

    def update(**settings):
        service = {"image": IMAGE.format(1), "stop_grace_period": "0s", "deploy": settings}
        result = deploy(json.dumps({"services": {"old": service}}))
        assert "failed" not in result, result

    engine, name = shell("cat /run/docker.pid"), f"{NAME}_old"
    curl = "curl -sf --unix-socket /run/docker.sock d/services/"
    update(replicas=0)
    # Create the service again, as 0.5.0 did.
    spec = json.loads(shell(curl + name))["Spec"]
    del spec["TaskTemplate"]["Placement"], spec["TaskTemplate"]["Resources"]
    spec["Mode"]["Replicated"]["Replicas"] = 1
    shell(f"docker service rm {name}; {curl}create --json @-", stdin=json.dumps(spec))
    update()
    first_task = shell(tasks := f"docker service ps -qf desired-state=running {name}")

    update(replicas=2, placement={"constraints": ["node.platform.os==linux"]})
    assert "Placement" in json.loads(shell(curl + name))["PreviousSpec"]["TaskTemplate"]
    update(replicas=2)
    assert first_task in shell(tasks).split()
    assert shell("cat /run/docker.pid") == engine


def test_a_periodic_service_is_healthy_until_a_run_fails(deploy):
    def run(script):
        settings = {"replicas": 3, "endpoint_mode": "dnsrr", "restart_policy": {"delay": "1h"}}
        service = {"image": IMAGE.format(1), "command": ["sh", "-c", script], "deploy": settings}
        return deploy(json.dumps({"services": {"report": service}}))

    for script, is_new in [("echo 1", True), ("echo 2", True), ("echo 2", False)]:
        result = run(script)
        assert (result.get("failed"), result["changed"]) == (None, is_new), result
    assert "non-zero exit (3)" in run("exit 3")["msg"]


def test_a_failed_update_reports_its_cause(deploy):
    one_replica = FILE.replace("replicas: ${N:-2}", "replicas: 1")
    assert "failed" not in deploy(one_replica)
    failed = deploy(one_replica.replace("image: ", f"image: {NO_REGISTRY}", 1))
    assert failed["failed"]
    assert re.search(f"rejected: .*{NO_REGISTRY}", failed["msg"])
    assert f"{NAME}_web" in failed["stack_spec_diff"]


def test_invalid_stacks_are_refused_before_anything_is_created(deploy, manager, call):
    external = FILE.replace("front: {attachable: true}", "front: {external: true, name: nobody}")
    refused = deploy(external)
    assert "nobody" in refused["msg"]
    assert call(manager, "docker_stack_info")["results"] == []
    assert secret_names(call, manager) == []
    fixed_name = FILE.replace('{content: "one $$"}', '{content: "one", name: provision-fixed}')
    assert "failed" not in deploy(fixed_name)
    changed_content = deploy(fixed_name.replace('"one"', '"two"'))
    assert "other content" in changed_content["msg"]
    internal = deploy(FILE.replace("{attachable: true}", "{internal: true}"))
    assert "Internal" in internal["msg"]
