"""The node image's recipe and name."""

import os
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from provision.machines.debian_sources import Mirror
from provision.machines.docker.node_image import base_image, build_step, configuration, image_name
from provision.machines.mmdebstrap import mmdebstrap_command, packages
from provision.resources import resource

MIRROR = Mirror(("deb http://mirror.example/debian bookworm main",), Path("/k/debian.gpg"))


@pytest.fixture
def recipe(tmp_path: Path) -> Path:
    return Path(shutil.copytree(resource("images", "node"), tmp_path / "with space"))


def test_required_packages_are_in_the_recipe(recipe: Path) -> None:
    names = packages(recipe)
    assert {"systemd-sysv", "openssh-server", "python3", "sudo", "iptables"} <= set(names)
    assert not [name for name in names if name.startswith("#") or " " in name]


def test_import_uses_the_dockerfiles_configuration(recipe: Path) -> None:
    lines = configuration(recipe)
    assert 'CMD ["/sbin/init"]' in lines
    assert 'ENTRYPOINT ["/usr/local/sbin/provision-node-init"]' in lines
    assert "ENV container=docker" in lines
    assert not [line for line in lines if line.startswith(("RUN", "COPY", "FROM", "#"))]


def test_a_build_shows_steps_instead_of_instructions_and_their_output(recipe: Path) -> None:
    lines = (recipe / "Dockerfile").read_text().replace("\\\n", "").splitlines()
    output = [f"Step {number}/{len(lines)} : {line}" for number, line in enumerate(lines, 1)]
    output.append("Get:1 http://mirror.example/debian bookworm InRelease\n")
    assert list(filter(None, map(build_step, output))) == [
        "getting the base image",
        "installing packages",
        "configuring the system",
    ]


def test_the_name_depends_on_everything_that_affects_the_content(recipe: Path) -> None:
    names = {image_name("bookworm", recipe, MIRROR)}
    names.add(image_name("trixie", recipe, MIRROR))
    names.add(image_name("bookworm", recipe, None))
    # Only baked images depend on this script.
    files = [file for file in sorted(recipe.iterdir()) if file.name != "forget-identity.sh"]
    for file in files:
        file.write_text(file.read_text() + "\n# changed\n")
        names.add(image_name("bookworm", recipe, MIRROR))
    assert len(names) == 3 + len(files)
    assert image_name("bookworm", recipe, MIRROR) in names
    assert all(name.startswith("provision-node:") for name in names)


def test_the_mmdebstrap_command_quotes_paths_with_spaces(recipe: Path) -> None:
    command = mmdebstrap_command("bookworm", recipe, MIRROR)
    assert command[-3:] == ["bookworm", "-", *MIRROR.lines]
    assert "--keyring=/k/debian.gpg" in command
    assert f"--include={','.join(packages(recipe))}" in command
    hooks = [word.partition("=")[2] for word in command if word.startswith("--customize-hook")]
    assert shlex.split(hooks[0])[1] == str(recipe / "provision-node-init")
    assert shlex.split(hooks[1])[-1] == (recipe / "setup.sh").read_text()


@pytest.mark.parametrize("script", ["setup.sh", "provision-node-init"])
def test_scripts_are_posix_shell(recipe: Path, script: str) -> None:
    subprocess.run(["sh", "-n", str(recipe / script)], check=True)


def test_the_image_name_depends_on_the_registry(
    recipe: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    default_name = image_name("bookworm", recipe, MIRROR)
    monkeypatch.setenv("PROVISION_REGISTRY", "registry.example/hub/")
    assert base_image("bookworm") == "registry.example/hub/debian:bookworm"
    assert image_name("bookworm", recipe, MIRROR) != default_name


def test_a_decompressed_package_has_the_same_content(recipe: Path, tmp_path: Path) -> None:
    source = tmp_path / "source"
    (source / "DEBIAN").mkdir(parents=True)
    (source / "DEBIAN" / "control").write_text("Package: sample\nVersion: 1\nArchitecture: all\n")
    (source / "data").write_bytes(os.urandom(300_000))
    mirror_package = tmp_path / "sample.deb"
    subprocess.run(["dpkg-deb", "--nocheck", "--build", source, mirror_package], check=True)
    original_bytes = mirror_package.read_bytes()
    downloaded_package = tmp_path / "new root/var/cache/apt/archives/sample.deb"
    downloaded_package.parent.mkdir(parents=True)
    downloaded_package.write_bytes(original_bytes)

    paths = f"{downloaded_package}\n{mirror_package}\n"
    subprocess.run(["sh", recipe / "decompress-packages"], input=paths, text=True, check=True)

    assert mirror_package.read_bytes() == original_bytes
    assert list(downloaded_package.parent.iterdir()) == [downloaded_package]
    for option in ("--ctrl-tarfile", "--fsys-tarfile"):
        archive = subprocess.check_output(["dpkg-deb", option, mirror_package])
        assert archive in downloaded_package.read_bytes()
        assert subprocess.check_output(["dpkg-deb", option, downloaded_package]) == archive
