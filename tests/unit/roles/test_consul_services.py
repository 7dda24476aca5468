"""The program that registers a node's Swarm services in Consul."""

import runpy

import pytest

from tests.unit.roles.test_consul import ROLE

DEPLOY_LABELS = {"consul.tags": "from-deploy"}
CONTAINER_LABELS = {"traefik.enable": "true"}


def docker_answers(mode):
    """Return Docker's services and containers for one task that publishes a port in a mode."""
    service = {
        "Spec": {
            "Name": "shop_web",
            "Labels": DEPLOY_LABELS,
            "TaskTemplate": {"ContainerSpec": {"Labels": CONTAINER_LABELS}},
        },
        "Endpoint": {"Ports": [{"PublishMode": mode, "Protocol": "tcp", "PublishedPort": 8080}]},
    }
    port = {"Type": "tcp", "PrivatePort": 80}
    if mode == "host":
        port["PublicPort"] = 8080
    labels = {"com.docker.swarm.service.name": "shop_web", **CONTAINER_LABELS}
    return {"/services": [service], "/containers/json": [{"Labels": labels, "Ports": [port]}]}


@pytest.mark.parametrize(
    ("mode", "tags"),
    [
        ("ingress", ["from-deploy", "ingress", "swarm", "traefik.enable=true"]),
        ("host", ["host", "swarm", "traefik.enable=true"]),
    ],
)
def test_only_the_labels_of_containers_become_tags_in_both_modes(mode, tags, monkeypatch):
    program = runpy.run_path(str(ROLE / "files" / "register-services"))
    published_services = program["published_services"]
    answers = docker_answers(mode)
    monkeypatch.setitem(
        published_services.__globals__, "get_from_docker", lambda path: answers[path.split("?")[0]]
    )

    [service] = published_services("192.0.2.11", is_manager=True)

    assert (service["Name"], service["Port"], service["Tags"]) == ("shop-web", 8080, tags)
