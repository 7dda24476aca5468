"""The image and the forms of the Traefik example."""

from pathlib import Path

import pytest

from provision.stacks import example_images
from provision.stacks.example_images import OFFICIAL_TRAEFIK

DEPLOY = "deploy example traefik"


@pytest.fixture(autouse=True)
def routes(lab, monkeypatch):
    Path("routes.yml").write_text("http: {}")
    monkeypatch.setenv("TRAEFIK_ROUTES", "routes.yml")
    monkeypatch.setenv("TRAEFIK_NETWORK", "shop_default")
    lab.push("app:1", "app")
    lab.deploy(web={"image": "app:1"})


def test_the_official_image_is_preferred_and_outlasts_its_registry(lab):
    assert "build provision-traefik" in lab.run(f"{DEPLOY} --check")
    lab.registry[OFFICIAL_TRAEFIK] = ["traefik"]
    assert "build" not in lab.run(DEPLOY)
    del lab.registry[OFFICIAL_TRAEFIK]
    output = lab.run(DEPLOY)
    assert "build" not in output and "Updated" not in output


def test_nothing_is_built_for_an_image_of_the_user(lab, monkeypatch):
    lab.push("proxy:1", "proxy")
    monkeypatch.setenv("TRAEFIK_IMAGE", "proxy:1")
    assert "build" not in lab.run(DEPLOY)
    assert len(lab.running("traefik_traefik")) == len(lab.machines)


def test_the_fallback_is_refused_for_mixed_cpus(lab, monkeypatch):
    monkeypatch.setattr(example_images, "_cpus", lambda _: ["aarch64", "x86_64"])
    monkeypatch.setattr(example_images, "add_wheel", None)
    lab.refuse(DEPLOY, "no other build for aarch64")
    lab.refuse("deploy example web", "different CPUs")


def test_acme_has_one_replica_and_is_not_dropped_by_a_forgotten_variable(lab, monkeypatch):
    lab.push(OFFICIAL_TRAEFIK, "traefik")
    monkeypatch.setenv("TRAEFIK_ACME_EMAIL", "me@example.com")
    assert "point your DNS records at lab-node-" in lab.run(DEPLOY)
    assert len(lab.running("traefik_traefik")) == 1
    monkeypatch.delenv("TRAEFIK_ACME_EMAIL")
    lab.refuse(DEPLOY, "deploy rm traefik")
