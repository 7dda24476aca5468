"""A build falls back to the classic builder if only its syntax line needs a registry."""

from contextlib import nullcontext
from pathlib import Path
from unittest.mock import Mock

import pytest

from provision.agent.docker.engine_api import EngineError
from provision.errors import TaskFailed
from provision.stacks import builds

WEB = {"image": "web:1"}


@pytest.mark.parametrize("on_manager", [True, False])
@pytest.mark.parametrize(
    ("text", "is_built"),
    [
        ("# syntax=docker/dockerfile:1\nFROM base", True),
        ("FROM base\n# syntax=docker/dockerfile:1", False),
        ("# syntax=docker/dockerfile:1\nFROM base\nRUN --mount=type=cache,target=/a true", False),
    ],
)
def test_a_syntax_line_needs_no_registry(lab, monkeypatch, on_manager, text, is_built):
    def client(engine, build, name, variables):
        if variables["DOCKER_BUILDKIT"] == "1":
            raise TaskFailed("BuildKit failed")
        lab.push(name, "classic")

    def send(cluster, source, engines, progress):
        lab.push(*source.images, "classic")
        return []

    def offline():
        raise EngineError("", 500, "dial tcp: lookup registry: no such host")

    monkeypatch.setattr(builds, "_local_builder", lambda manager: manager)
    monkeypatch.setattr(builds, "_temporary_name", lambda _: nullcontext("temporary:1"))
    monkeypatch.setattr("provision.stacks.steps.images.push_missing_layers", send)
    monkeypatch.setattr(builds, "_has_buildkit", lambda _: True)
    monkeypatch.setattr(builds, "_run_client", client)
    monkeypatch.setattr(builds, "_run_buildkit", Mock(side_effect=TaskFailed("BuildKit failed")))
    monkeypatch.setattr(
        builds, "build_on_engine", lambda _, name, __, **options: lab.push(name, "classic")
    )
    Path("Dockerfile").write_text(text)
    option = "--build-on-manager" if on_manager else "--build"
    line = f"{lab.compose(web=WEB | {'build': '.'})} {option}"
    with lab.at("distribution|/info", lambda: "distribution" in lab.events[-1] and offline()):
        code, output = lab.attempt(line)
    assert (code == 0) == is_built == ("using the classic builder" in output), output
    assert [container.build for container in lab.running()] == ["classic"] * is_built
