"""The locks and dry runs of `image push` and `deploy example`."""

import json
from unittest.mock import Mock

import pytest

from provision.cluster.images import registry
from provision.cluster.images.availability import Resolved
from provision.cluster.images.push import Pushed
from provision.cluster.images.source import ImageSource
from provision.cluster.steps.caller import Caller, calling
from provision.report.command_output import Lines
from tests.unit.safeguards.test_dry_runs import pack
from tests.unit.safeguards.test_overlaps import CLUSTER, held

REGISTRY = {"node": "lab-node-1", "host": "hub", "port": 5000, "image": "registry:2"}


@pytest.fixture
def archive(lab):
    manifest = [{"Config": "config", "RepoTags": ["new:1"], "Layers": []}]
    pack("image.tar", "w", {"config": {"rootfs": {"diff_ids": []}}, "manifest.json": manifest})


def test_a_push_waits_for_a_change_of_nodes(lab, archive, monkeypatch):
    monkeypatch.setattr("provision.cluster.images.push._send", send := Mock(return_value=[]))
    with held(lab, CLUSTER, send.assert_not_called):
        assert "waiting for `provision other`" in lab.run("image push image.tar")
    send.assert_called_once()
    assert lab.swarm.names("configs") == []


def test_a_dry_run_needs_a_registry_and_sends_nothing(lab, archive):
    for option in ("", "--check"):
        lab.refuse(f"image push --registry image.tar {option}", "has no registry")
    settings = {f"registry_{name}": value for name, value in REGISTRY.items()}
    lab.store.write_file(lab.store.secrets.with_name("registry.yml"), json.dumps(settings))
    with lab.unchanged():
        output = lab.run("image push --registry image.tar --check")
    assert "hub:5000/new:1: would be pushed" in output


@pytest.mark.parametrize(
    ("digest", "outcome"), [("a", "already in the registry"), ("b", "would be pushed")]
)
def test_a_dry_run_compares_the_digest_in_the_registry(monkeypatch, digest, outcome):
    monkeypatch.setattr(registry, "push", Mock(return_value=[Pushed("n1", "already present")]))
    monkeypatch.setattr(registry, "engine_of", Mock())
    monkeypatch.setattr(registry, "ask_registry", lambda *_: Resolved(digest))
    image = {"RepoDigests": ["hub:5000/new@a", "elsewhere/new@b"]}
    monkeypatch.setattr(registry.images, "find_same", Mock(return_value=image))
    source, progress = ImageSource({"new:1": "content"}, 1, "here"), Mock()
    with calling(Caller(check=True, output=Lines(progress))):
        registry.publish(Mock(), registry.Registry(**REGISTRY), source)
    progress.assert_called_once_with("lab-node-1", f"hub:5000/new:1: {outcome}")


def test_a_dry_run_names_the_changes_to_an_example(lab, monkeypatch):
    with lab.unchanged():
        output = lab.run("deploy example web --check")
    assert "build provision-web:1" in output and "dry run: Created service web_web" in output
    assert not (lab.store.directory / "examples").exists()
    lab.push("provision-web:1", "web")
    lab.run("deploy example web --detach")
    assert "Updated" not in lab.run("deploy example web --check")
    monkeypatch.setenv("WEB_PAGE", "two")
    with lab.unchanged():
        assert "dry run: Updated service web_web" in lab.run("deploy example web --check")
