"""Logins for registries are stored in the config.json of the Docker CLI."""

import base64
import json
import stat

import pytest

from provision.agent.docker.registries import (
    DOCKER_HUB,
    Credentials,
    login_header,
    registry_key,
    registry_of,
)
from provision.agent.task import ModuleFailed

LOGIN = {"username": "u", "password": "p:w"}


@pytest.mark.parametrize(
    ("image", "registry"),
    [
        ("busybox", DOCKER_HUB),
        ("library/busybox:1", DOCKER_HUB),
        ("docker.io/library/busybox", DOCKER_HUB),
        ("localhost/x", "localhost"),
        ("reg:5000/x:1", "reg:5000"),
        ("reg.example/a/b@sha256:" + "0" * 64, "reg.example"),
    ],
)
def test_the_registry_of_an_image_is_found(image, registry):
    assert registry_of(image) == registry


def test_registry_keys_match_those_of_the_docker_cli():
    for text in ("https://reg:5000/v2/", "reg:5000", "http://reg:5000"):
        assert registry_key(text) == "reg:5000"
    assert registry_key(DOCKER_HUB) == DOCKER_HUB


def test_credentials_are_stored_and_erased(tmp_path):
    path = tmp_path / ".docker" / "config.json"
    assert Credentials(str(path)).get("reg") is None
    Credentials(str(path)).store("reg", LOGIN)
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    assert Credentials(str(path)).get("reg") == LOGIN
    Credentials(str(path)).erase("reg")
    assert Credentials(str(path)).get("reg") is None


def test_other_settings_are_kept(tmp_path):
    path = tmp_path / "config.json"
    auth = base64.b64encode(b"a:b").decode()
    existing_settings = {"auths": {"https://reg/v1/": {"auth": auth}}, "psFormat": "x"}
    path.write_text(json.dumps(existing_settings))
    assert Credentials(str(path)).get("reg") == {"username": "a", "password": "b"}
    Credentials(str(path)).store("reg", {"identitytoken": "t", "username": "u"})
    settings = json.loads(path.read_text())
    assert settings["psFormat"] == "x"
    assert list(settings["auths"]) == ["reg"]
    assert Credentials(str(path)).get("reg") == {"identitytoken": "t"}


def test_a_helper_program_can_store_credentials(tmp_path, monkeypatch):
    helper = tmp_path / "docker-credential-test"
    helper.write_text(
        f"#!/bin/sh\ncase $1 in\nstore) cat >{tmp_path}/kept;;\n"
        f"get) cat {tmp_path}/kept 2>/dev/null || "
        "{ echo credentials not found in native keychain; exit 1; };;\n"
        f"erase) rm {tmp_path}/kept;;\nesac\n"
    )
    helper.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    path = tmp_path / "config.json"
    path.write_text('{"credsStore": "test"}')
    credentials = Credentials(str(path))
    assert credentials.get("reg") is None
    credentials.store("reg", LOGIN)
    assert credentials.get("reg") == LOGIN
    assert "p:w" not in path.read_text()
    credentials.erase("reg")
    assert credentials.get("reg") is None


def test_the_login_header_contains_the_credentials(tmp_path):
    path = tmp_path / "config.json"
    Credentials(str(path)).store("reg:1", LOGIN)
    (value,) = login_header("reg:1/image", str(path)).values()
    assert json.loads(base64.urlsafe_b64decode(value)) == {**LOGIN, "serveraddress": "reg:1"}
    assert login_header("other/image", str(path)) == {}


@pytest.mark.parametrize("text", ["{", "[]"])
def test_an_invalid_configuration_is_refused(tmp_path, text):
    path = tmp_path / "config.json"
    path.write_text(text)
    with pytest.raises(ModuleFailed, match=r"config\.json"):
        Credentials(str(path))
