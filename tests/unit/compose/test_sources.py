"""Relative paths start at the folder of the first file, and no stack changes silently."""

import pytest

from provision.agent.docker.stack_specs import keep_earlier_sources
from provision.stacks.project import read_stack

from .support import load


def read(folder, later):
    (folder / "prod").mkdir(exist_ok=True)
    (folder / "base.yml").write_text("services: {web: {image: i}}")
    (folder / "prod/more.yml").write_text(f"services: {{web: {{{later}}}}}")
    return read_stack("st", [f"{folder}/base.yml", f"{folder}/prod/more.yml"], {})


@pytest.mark.parametrize(
    ("files", "value", "warning"),
    [
        ({"e": "first"}, "first", None),
        ({"e": "same", "prod/e": "same"}, "same", None),
        ({"e": "first", "prod/e": "own"}, "first", "/e and not "),
        ({"prod/e": "own"}, "own", "cannot be read"),
    ],
)
def test_a_file_beside_a_later_compose_file_has_a_warning(tmp_path, files, value, warning):
    (tmp_path / "prod").mkdir()
    for name, content in files.items():
        (tmp_path / name).write_text(f"A={content}")
    stack = read(tmp_path, "env_file: e")
    assert stack.services[0]["TaskTemplate"]["ContainerSpec"]["Env"] == [f"A={value}"]
    assert [warning in text for text in stack.warnings] == ([True] if warning else [])


@pytest.mark.parametrize(
    ("mounted", "expected", "warning"),
    [("other", "d", "mounts"), ("d", "d", None), ("prod/d", "prod/d", "keeps")],
)
def test_a_service_keeps_the_folder_of_an_earlier_release(tmp_path, mounted, expected, warning):
    (current,) = read(tmp_path, f"volumes: ['{tmp_path}/{mounted}:/d']").services
    (requested,) = read(tmp_path, "volumes: ['./d:/d']").services
    warnings = keep_earlier_sources(current, requested)
    assert [text.split()[0] for text in warnings] == ([warning] if warning else [])
    assert requested["TaskTemplate"]["ContainerSpec"]["Mounts"] == [
        {"Type": "bind", "Target": "/d", "Source": f"{tmp_path}/{expected}"}
    ]


def test_a_volume_that_keeps_the_name_of_an_earlier_file_has_a_warning():
    stack = load("services: {web: {image: i}}\nvolumes: {d: {name: n}}", "volumes: {d: }")
    assert "volumes.d keeps 'name'" in stack.warnings[0]
