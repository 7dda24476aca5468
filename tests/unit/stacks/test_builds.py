"""Choose a builder, and give it build arguments without secrets in the process's arguments."""

import os
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from provision.cluster.images.availability import Fault, Resolved
from provision.cluster.steps.caller import Caller, calling
from provision.compose.build import Build
from provision.errors import MachineError, TaskFailed
from provision.report.command_output import Lines
from provision.stacks import builds
from provision.stacks.builds import client_arguments

SOCKET = "unix:///var/run/docker.sock"
PROXY = "http://ann:sesame@proxy:3128"


@pytest.mark.parametrize(
    "name",
    ["TOKEN", "SSH_PRIVATE_KEY", "DOCKER_PASSWORD", "LD_SDK_KEY", "NPM_PROXY", "https_proxy"],
)
def test_a_secret_is_passed_in_the_environment(name: str) -> None:
    assert client_arguments({name: PROXY}, {}, SOCKET) == ([f"--build-arg={name}"], {name: PROXY})


@pytest.mark.parametrize("name", ["PATH", "DOCKER_HOST", "LD_PRELOAD", "HTTP_PROXY"])
def test_an_argument_does_not_change_a_setting_of_the_client(name: str) -> None:
    options, environment = client_arguments({name: "new"}, {name: "own"}, SOCKET)
    assert (options, environment) == ([f"--build-arg={name}=new"], {name: "own"})


def test_the_client_does_not_use_the_proxy_of_a_build_for_its_engine() -> None:
    _, environment = client_arguments({"HTTP_PROXY": PROXY}, {"no_proxy": "a"}, "tcp://b:2376")
    assert environment["NO_PROXY"] == "a,b"


def build_of(folder: Path, text: str) -> Build:
    (file := folder / "Dockerfile").write_text(f"FROM base\n{text}\n")
    return Build("web:1", folder, file, {}, {}, [], None, None, None, False, False)


@pytest.mark.parametrize(
    ("text", "needs"),
    [
        ("ARG TARGETARCH", True),
        ("FROM --platform=$BUILDPLATFORM base", True),
        ("RUN \\\n # why\n --mount=type=cache,target=/c make", True),
        ("RUN python3 <<END\nEND", True),
        ("COPY --from=a --parents a b", True),
        ("ADD https://example.test/a.git#main /a", True),
        ("COPY --from=a --chown=1 a b", False),
        ("# TARGETARCH\nRUN make --jobs $((1 << 2))", False),
    ],
)
def test_features_of_buildkit_are_recognized(tmp_path: Path, text: str, needs: bool) -> None:
    build = build_of(tmp_path, text)
    assert build.needs_buildkit == needs
    (tmp_path / "Dockerfile.dockerignore").touch()
    assert build.needs_buildkit


@pytest.fixture
def tools(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Mock:
    """Simulate a manager, and a client that prints $HELP and ends builds with $CODE."""
    script = '[ "$2" = --help ] && exec echo "$HELP"; echo "kit=$DOCKER_BUILDKIT"; exit ${CODE:-0}'
    (tmp_path / "docker").write_text(f"#!/bin/sh\n{script}")
    (tmp_path / "docker").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), os.pathsep)
    monkeypatch.delenv("DOCKER_BUILDKIT", raising=False)
    engine = Mock(host="ssh://m", **{"find.return_value": {}})
    tools = Mock(**{"manager_of.return_value": ("m", engine), "local_engine.return_value": engine})
    for name in ("manager_of", "local_engine", "node_client", "build_on_engine"):
        monkeypatch.setattr(builds, name, getattr(tools, name))
    return tools


@pytest.mark.parametrize(
    ("text", "help_text", "code", "attempts", "location"),
    [
        ("", "--secret", "0", ["kit=1"], "this machine"),
        ("", "", "0", ["kit=0"], "this machine"),
        ("ARG TARGETARCH", "", "0", [], "m"),
        ("FROM base", "", "1", ["kit=0"], "m"),
    ],
)
def test_a_client_without_buildx_leaves_to_a_manager_what_it_would_get_wrong(
    tools, tmp_path, monkeypatch, capfd, text, help_text, code, attempts, location
) -> None:
    monkeypatch.setenv("HELP", help_text)
    monkeypatch.setenv("CODE", code)
    sources = builds.build_images(Mock(), [build_of(tmp_path, text)])
    assert (capfd.readouterr().out.split(), sources["web:1"].location) == (attempts, location)
    assert tools.node_client.run_build.called == (location == "m")


def test_without_any_buildx_only_a_classic_dockerfile_is_built(tools: Mock, tmp_path: Path) -> None:
    tools.node_client.ensure_buildkit.side_effect = MachineError("no mirror")
    build, lines = build_of(tmp_path, "ARG TARGETARCH"), []
    with pytest.raises(TaskFailed, match=r"needs BuildKit.*no mirror"):
        builds.build_images(Mock(), [build], on_manager=True)
    build = replace(build, args={"TARGETARCH": "arm64"})
    with calling(Caller(output=Lines(lambda _, line: lines.append(line)))):
        builds.build_images(Mock(), [build], on_manager=True)
    assert lines[-1].startswith("warning: using the classic builder")
    tools.build_on_engine.assert_called_once()


@pytest.mark.parametrize("fault", [*Fault, None])
def test_the_classic_builder_takes_over_if_the_syntax_image_cannot_be_pulled(
    tools: Mock, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, fault: Fault | None
) -> None:
    tools.node_client.run_build.side_effect = TaskFailed("BuildKit failed")
    monkeypatch.setattr(
        builds, "find_image", lambda engine, name: "syntax" not in name and {"Id": "sha256:1"}
    )
    monkeypatch.setattr(builds, "ask_registry", lambda engine, name: Resolved(fault=fault))
    build = build_of(tmp_path, "")
    build.dockerfile.write_text("# syntax=example.com/syntax:1\nFROM base\n")
    with nullcontext() if fault else pytest.raises(TaskFailed, match="BuildKit failed"):
        builds.build_images(Mock(), [build], on_manager=True)
    assert tools.build_on_engine.called == bool(fault)
