"""Deploy, update, inspect and remove stacks and services as a user does.

The tests share one cluster and depend on their order.
"""

import json
import re
import shutil
import time
from pathlib import Path

import pytest

from provision.cluster.connections.engines import _over_ssh
from tests.integration.cluster.conftest import CommandLine
from tests.software import NO_REGISTRY
from tests.waiting import eventually

from .hammer import get
from .shop import BUILD, STACK, docker, open_cluster, pack_images, services, write_stack

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.scenario, pytest.mark.timeout(900)]


@pytest.fixture(scope="module", autouse=True)
def image(lab: CommandLine, files: Path) -> None:
    pack_images(lab, files)
    lab.run("image", "push", str(files / "shop-1.tar"))


def environment(lab: CommandLine, service: str) -> list[str]:
    """Return the environment variables in a service's configuration."""
    (service_details,) = json.loads(docker(lab, "service", "inspect", service))
    return list(service_details["Spec"]["TaskTemplate"]["ContainerSpec"].get("Env") or [])


def test_deploy_waits_until_a_stack_runs(lab: CommandLine, files: Path) -> None:
    file = write_stack(files)
    dry_run = lab.run("deploy", "stack", "-c", file, "--check", "shop").stdout
    assert "dry run: Created service shop_web" in dry_run
    assert not any(name.startswith("shop_") for name in services(lab))
    result = lab.run("deploy", "stack", "-c", file, "shop")
    assert "sesame" not in result.stdout + result.stderr
    assert services(lab) == {"shop_web": ("shop:1", "2/2")}
    second_output = lab.run("deploy", "stack", "-c", file, "--exit-on-change", "shop").stdout
    assert "nothing to change" in second_output
    nodes = docker(lab, "stack", "ps", "shop", "--format", "{{.Node}}").split()
    assert len(set(nodes)) == 2
    endpoints = open_cluster(lab).endpoints
    assert {get(endpoints[node].address, "/", 8081) for node in nodes} == {(200, "one")}


def test_a_service_on_the_host_network_is_updated_only_if_it_differs(
    lab: CommandLine, files: Path
) -> None:
    text = (
        "{image: 'shop:1', command: [-p, '8099', -h, /], networks: [host], environment: {A: '%s'}}"
    )
    file = files / "agent.yml"
    for value in "12":
        networks = "networks: {host: {external: true}}"
        file.write_text(f"services:\n  agent: {text % value}\n{networks}\n")
        lab.run("deploy", "stack", "-c", str(file), "agents")
    dry_run = lab.run("deploy", "stack", "-c", str(file), "--check", "--exit-on-change", "agents")
    assert "nothing to change" in dry_run.stdout
    docker(lab, "service", "rollback", "agents_agent")  # returns to the first value
    assert environment(lab, "agents_agent") == ["A=1"]
    lab.run("deploy", "rm", "--yes", "agents")


def test_deploy_lists_missing_external_objects_with_the_commands_to_create_them(
    lab: CommandLine, files: Path
) -> None:
    file = files / "external.yml"
    file.write_text(
        "services: {a: {image: 'shop:1', networks: [lan], secrets: [key]}}\n"
        "networks: {lan: {external: true}}\nsecrets: {key: {external: true}}\n"
    )
    refused = lab.run("deploy", "stack", "-c", str(file), "shop", expect=2).stderr
    assert "docker network create --driver overlay --attachable lan" in refused
    assert "docker secret create key FILE" in refused


def test_deploy_stops_waiting_if_no_task_can_start(lab: CommandLine, files: Path) -> None:
    file = files / "lost.yml"
    file.write_text("services: {a: {image: '127.0.0.1:9/lost:1', deploy: {replicas: 3}}}\n")
    started = time.monotonic()
    failed = lab.run("deploy", "stack", "-c", str(file), "lost", expect=2)
    assert "no task of service lost_a can start: " in failed.stderr
    assert "lost:1" in failed.stderr and "image push IMAGE" in failed.stderr
    assert time.monotonic() - started < 120  # less than the default timeout of 300 s
    lab.run("deploy", "rm", "--yes", "lost")


def test_deploy_reports_the_line_of_an_error_in_a_file(lab: CommandLine, files: Path) -> None:
    file = files / "bad.yml"
    file.write_text("services:\n  web:\n    image: shop:1\n    configs: [pgae]\n")
    refused = lab.run("deploy", "stack", "-c", str(file), "shop", expect=4)
    assert f"{file}:4" in refused.stderr
    assert "'pgae' is not declared" in refused.stderr


def test_a_failed_update_is_rolled_back_and_explained(lab: CommandLine, files: Path) -> None:
    text = STACK.replace("shop:1", f"{NO_REGISTRY}shop:none")
    (files / "broken.yml").write_text(text)
    failed = lab.run("deploy", "stack", "-c", str(files / "broken.yml"), "shop", expect=2)
    assert "rollback_completed" in failed.stderr
    assert "shop:none" in failed.stderr and "image push IMAGE" in failed.stderr
    assert "rolled back to its previous version (shop:1)" in re.sub(BUILD, "", failed.stderr)
    # The swarm may report a completed rollback before its tasks run.
    assert eventually(lambda: services(lab)["shop_web"] == ("shop:1", "2/2"))


def test_provision_docker_connects_to_a_manager(lab: CommandLine, files: Path) -> None:
    docker(lab, "service", "scale", "--detach=false", "shop_web=3")
    assert services(lab)["shop_web"] == ("shop:1", "3/3")
    assert "shop_wbe" in lab.run("docker", "service", "inspect", "shop_wbe", expect=1).stderr
    output = lab.run("deploy", "stack", "-c", str(files / "stack.yml"), "shop").stdout
    assert "Updated service shop_web" in output  # The file declares two replicas.


def test_provision_docker_runs_on_a_manager_if_this_machine_has_no_client(
    lab: CommandLine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    ssh = shutil.which("ssh")
    assert ssh is not None
    (tmp_path / "ssh").symlink_to(ssh)
    monkeypatch.setenv("PATH", str(tmp_path))
    assert (
        docker(lab, "service", "ls", "--format", "{{.Name}} {{.Mode}}") == "shop_web replicated\n"
    )
    docker(lab, "service", "inspect", "shop_wbe", expect=1)


def test_an_engine_can_be_reached_over_ssh(lab: CommandLine) -> None:
    cluster = open_cluster(lab)
    engine = _over_ssh(cluster, lab.node(1))
    assert [service["Spec"]["Name"] for service in engine.get("/services")] == ["shop_web"]


PLAY = """
- hosts: {node}
  gather_facts: false
  tasks:
    - docker_swarm_service:
        name: solo
        image: "{image}"
        args: [-h, /]
        mounts: [{{type: volume, target: /data}}]
        endpoint_mode: dnsrr
        stop_grace_period: 1s
        update_config: {{monitor: 2s, failure_action: rollback}}
        detach: false
        wait_timeout: 120
"""


def test_docker_swarm_service_waits_and_reports_a_rollback(lab: CommandLine, files: Path) -> None:
    file = files / "solo.yml"
    file.write_text(PLAY.format(node=lab.node(1), image="shop:1"))
    lab.run("play", str(file))
    assert services(lab)["solo"] == ("shop:1", "1/1")
    assert "changed=0" in lab.run("play", str(file)).stdout
    file.write_text(PLAY.format(node=lab.node(1), image=f"{NO_REGISTRY}shop:none"))
    failed = lab.run("play", str(file), expect=2)
    assert "rollback_completed" in failed.stdout
    assert re.search("rejected: .*shop:none", failed.stdout)
    docker(lab, "service", "rm", "solo")


def test_deploy_rm_removes_all_objects_of_a_stack(lab: CommandLine) -> None:
    lab.run("deploy", "rm", "--yes", "shop")
    assert "does not exist" in lab.run("deploy", "rm", "--yes", "shop").stdout
    assert not any(name.startswith("shop_") for name in services(lab))
    assert "shop" not in lab.on(1, "docker secret ls; docker config ls; docker network ls")
