"""docker_image with ``source: build`` sends files and options to the Engine."""

import base64
import io
import json
import tarfile
from pathlib import Path

import pytest

from provision.agent.docker.build import build
from provision.agent.docker.engine_api import Engine
from provision.agent.docker.registries import DOCKER_HUB, Credentials
from provision.agent.modules import docker_image
from provision.agent.task import ModuleFailed, ModuleTask
from tests.unit.agent.docker.fake_engine import FakeEngine

DEFAULTS = dict.fromkeys(("args", "cache_from", "labels", "network", "platform", "target"))


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    for name in ("Dockerfile", "app/main.py", "app/debug.log", "data/big", "data/small", "a.log"):
        path = tmp_path / "context" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(name)
    return tmp_path / "context"


def _build(fake: FakeEngine, folder: Path, **options: object) -> set[str]:
    """Build an image and return the names of the files that the Engine received."""
    fake.answers["POST", "/build"] = (200, {"stream": "Successfully built 0123"})
    build_options = {**DEFAULTS, "path": str(folder), "dockerfile": "Dockerfile", **options}
    build_options = {"nocache": False, "pull": False, "rm": True, **build_options}
    build(Engine(fake.host), "app:1", build_options)
    with tarfile.open(fileobj=io.BytesIO(fake.requests[-1][-1])) as archive:
        return {member.name for member in archive if member.isfile()}


@pytest.mark.parametrize(
    ("patterns", "sent"),
    [
        ("", {"Dockerfile", "a.log", "app/main.py", "app/debug.log", "data/big", "data/small"}),
        ("*.log", {"Dockerfile", "app/main.py", "app/debug.log", "data/big", "data/small"}),
        ("**/*.log\n/data", {"Dockerfile", "app/main.py"}),
        ("# all but one\n*\n!data/s*l", {"Dockerfile", "data/small"}),
        ("?pp\nd[a-c]ta/big", {"Dockerfile", "a.log", "data/small"}),
    ],
)
def test_dockerignore_excludes_files(
    fake: FakeEngine, folder: Path, patterns: str, sent: set[str]
) -> None:
    (folder / ".dockerignore").write_text(patterns)
    assert _build(fake, folder) == {*sent, ".dockerignore"}


def test_options_reach_the_engine(fake: FakeEngine, folder: Path) -> None:
    _build(fake, folder, args={"version": "7"}, dockerfile="app/main.py", nocache=True)
    query = fake.requests[-1][3]
    assert query["t"] == "app:1"
    assert query["buildargs"] == '{"version": "7"}'
    assert query["dockerfile"] == "app/main.py"
    assert "target" not in query


def test_a_dockerfile_outside_the_folder_is_refused(fake: FakeEngine, folder: Path) -> None:
    with pytest.raises(ModuleFailed, match="must be inside"):
        _build(fake, folder, dockerfile="../Dockerfile")


def test_numbers_are_sent_as_text(fake: FakeEngine, folder: Path) -> None:
    _build(fake, folder, args={"port": 8080}, labels={"build": 7})
    query = fake.requests[-1][3]
    assert (query["buildargs"], query["labels"]) == ('{"port": "8080"}', '{"build": "7"}')


def test_repository_gets_the_tag_in_the_name(fake: FakeEngine) -> None:
    fake.answers["GET", "/images/app:rc1/json"] = (200, {"Id": "sha256:1"})
    args = {"name": "app:rc1", "repository": "r.io/app", "push": True, "source": "local"}
    validated = docker_image.SPEC.validate({**args, "docker_host": fake.host})
    task = ModuleTask(validated, True, False, b"")
    assert docker_image.run(task)["actions"][-1] == "Pushed image r.io/app:rc1"


def test_a_build_sends_the_credentials_of_all_registries(
    fake: FakeEngine, folder: Path, docker_config: Path
) -> None:
    login = {"username": "u", "password": "SECRET"}
    Credentials(str(docker_config)).store("reg:1", login)
    Credentials(str(docker_config)).store(DOCKER_HUB, {"identitytoken": "SECRET"})
    _build(fake, folder)
    assert json.loads(base64.urlsafe_b64decode(fake.last_headers["X-Registry-Config"])) == {
        "reg:1": {**login, "serveraddress": "reg:1"},
        DOCKER_HUB: {"identitytoken": "SECRET", "serveraddress": DOCKER_HUB},
    }


def test_a_build_sends_credentials_from_helpers_and_skips_broken_helpers(
    fake: FakeEngine, folder: Path, docker_config: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    docker_config.parent.mkdir()
    docker_config.write_text('{"credsStore": "test", "credHelpers": {"other": "missing"}}')
    helper = docker_config.with_name("docker-credential-test")
    helper.write_text(
        """#!/bin/sh
        case $1 in
        list) echo '{"reg": "u"}';;
        get) echo '{"Username": "u", "Secret": "p"}';;
        esac
        """
    )
    helper.chmod(0o755)
    monkeypatch.setenv("PATH", str(helper.parent), prepend=":")
    _build(fake, folder)
    assert json.loads(base64.urlsafe_b64decode(fake.last_headers["X-Registry-Config"])) == {
        "reg": {"username": "u", "password": "p", "serveraddress": "reg"}
    }
