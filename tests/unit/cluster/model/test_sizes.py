"""Sizes and images are accepted as people type them, in options and in provision.yaml."""

import json
import re
from pathlib import Path
from typing import Any

import click
import pytest

from provision.cli import up
from provision.cli.machine.create import create
from provision.cluster.model.request import ClusterRequest, apply
from provision.cluster.project.project_file import FILE, SCHEMA, read_project_file
from provision.errors import DataError, UsageError

CHECKSUM = "#sha256=" + "0a" * 32


def parse(command: click.Command, *arguments: str) -> dict[str, Any]:
    return command.make_context("command", [*arguments, "name"]).params


@pytest.mark.parametrize(
    ("name", "text", "value"),
    [
        *(("memory", text, 2048) for text in ("2048", "2G", "2GiB", "2048MB", "2048m", "2 gb")),
        ("memory", "1.5Gi", 1536),
        ("memory", "2097152k", 2048),
        ("disk", "20", 20),
        ("disk", "20GB", 20),
        ("disk", "1T", 1024),
        ("disk", "20000M", 20),
        ("cpus", "1.5", 1.5),
    ],
)
def test_options_and_the_file_accept_the_same_sizes(
    tmp_path: Path, name: str, text: str, value: float
) -> None:
    for command in (up.command, create):
        assert parse(command, f"--{name}", text)[name] == value
    (tmp_path / FILE).write_text(f"{name}: {text}")
    assert read_project_file(tmp_path).shape == {name: value}
    assert re.search(json.loads(SCHEMA.read_text())["properties"][name].get("pattern", ""), text)


@pytest.mark.parametrize(
    ("name", "text", "example"),
    [
        *(("cpus", text, "2 or 1.5") for text in ("1,5", "two", "nan", "inf", "true")),
        *(("memory", text, "2G") for text in ("2,5G", "2X", "G", "-2G", "2GG", "[2]", "9" * 40)),
        ("disk", "big", "20G"),
    ],
)
def test_the_error_for_another_size_gives_an_example(
    tmp_path: Path, name: str, text: str, example: str
) -> None:
    for command in (up.command, create):
        with pytest.raises(click.BadParameter, match=f"such as {example}"):
            parse(command, f"--{name}={text}")
    (tmp_path / FILE).write_text(f"nodes: 3\n{name}: {text}")
    with pytest.raises(DataError) as caught:
        read_project_file(tmp_path)
    assert f"such as {example}" in str(caught.value.hint)
    assert str(caught.value.at).startswith(f"{FILE}:2")


@pytest.mark.parametrize(
    "image",
    [
        "trixie",
        "debian/bookworm64",
        "localhost:5000/node:1.img",
        f"https://images.example/debian.qcow2?a=b{CHECKSUM}",
        f"/images/debian.box{CHECKSUM}",
    ],
)
def test_names_and_urls_of_images_reach_the_driver_unchanged(tmp_path: Path, image: str) -> None:
    (tmp_path / FILE).write_text(f"image: {image}")
    request = ClusterRequest(**read_project_file(tmp_path).shape)
    assert apply(request, "lab").specs()[0].image == image


@pytest.mark.parametrize("path", ["debian.box", "images/debian.qcow2", "./disk"])
def test_the_path_of_an_image_is_absolute_and_may_move_with_its_project(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, path: str
) -> None:
    monkeypatch.chdir(tmp_path)
    present = apply(ClusterRequest(image=path + CHECKSUM), "lab")
    assert present.defaults.image == f"{tmp_path / path}{CHECKSUM}"
    monkeypatch.chdir(tmp_path.parent)
    assert apply(ClusterRequest(nodes=4), "lab", present).defaults.image == present.defaults.image
    moved = apply(ClusterRequest(image=path + CHECKSUM), "lab", present)
    assert moved.defaults.image == f"{tmp_path.parent / path}{CHECKSUM}"
    with pytest.raises(UsageError, match="cannot be changed"):
        apply(ClusterRequest(image="other.box"), "lab", present)
