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


@pytest.mark.parametrize("image", ["registry:2", "registry:2.8.3", "docker.io/registry:3.0.0"])
def test_an_older_official_image_stays_until_its_owner_runs_the_named_upgrade(lab, image):
    upgrade = f"image registry --image {registry.OFFICIAL_IMAGE}"
    settings = lab.store.secrets.with_name("registry.yml")
    lab.run(f"image registry --image {image}")
    assert upgrade in lab.run("image registry")
    assert upgrade in " ".join(lab.attempt("status")[1].split())
    before = settings.read_text()
    assert f"registry_image: {image}" in before

    lab.registry[registry.OFFICIAL_IMAGE] = ["registry"]
    assert "security" not in lab.run(f"{upgrade} --yes") + lab.attempt("status")[1]
    assert settings.read_text() == before.replace(image, registry.OFFICIAL_IMAGE)


@pytest.mark.parametrize("image", [registry.DEFAULT_IMAGE, "registry:3", "example/registry:2"])
def test_other_images_cause_no_warning(lab, image):
    lab.push(image, "registry")
    assert "security" not in lab.run(f"image registry --image {image}")


def test_status_accepts_incomplete_settings_of_the_registry(lab):
    lab.store.write_file(lab.store.secrets.with_name("registry.yml"), "registry_port: 5000\n")
    assert "lab-node-1" in lab.attempt("status")[1]


def test_a_registry_keeps_running_if_its_node_cannot_get_the_upgrade(lab, monkeypatch):
    upgrade = f"image registry --image {registry.OFFICIAL_IMAGE} --yes"
    lab.run("image registry --image registry:2.8.3")
    lab.refuse(upgrade, f"cannot pull {registry.OFFICIAL_IMAGE}")
    monkeypatch.setenv("PROVISION_PULL", "never")
    lab.refuse(upgrade, "PROVISION_PULL is never")
    assert "registry:2.8.3" in lab.store.secrets.with_name("registry.yml").read_text()
    lab.push(registry.OFFICIAL_IMAGE, "registry")
    lab.run(upgrade)
