"""The registry's image fits its node, whatever system this machine has."""

import pytest

from provision.cluster.commands import registry


@pytest.mark.parametrize(
    ("apt", "cpu", "reason"), [(None, "amd64", "has no apt"), ("apt-get", "arm64", "for amd64")]
)
def test_the_official_image_replaces_one_that_cannot_be_built(lab, monkeypatch, apt, cpu, reason):
    which = registry.shutil.which
    monkeypatch.setattr("shutil.which", lambda name: apt if name == "apt-get" else which(name))
    monkeypatch.setattr(registry, "own_architecture", lambda: cpu)
    monkeypatch.setattr(registry, "add_package", None)
    settings = lab.store.secrets.with_name("registry.yml")
    assert reason in lab.run("image registry")
    assert f"registry_image: {registry.OFFICIAL_IMAGE}" in settings.read_text()

    lab.push(registry.DEFAULT_IMAGE, "registry")
    assert reason not in lab.run(f"image registry --image {registry.DEFAULT_IMAGE}")
    assert f"registry_image: {registry.DEFAULT_IMAGE}" in settings.read_text()
