"""Of several logins for a registry, provision uses the one that it accepts."""

import base64
import json

import pytest

from provision.agent.docker import images
from provision.agent.docker.engine_api import EngineError
from provision.stacks.nodes import Nodes
from tests.unit.machines.test_logins import HOST, auths


class Registry:
    """Stands for an Engine whose registry accepts some passwords."""

    def __init__(self, *accepted):
        self.accepted = accepted
        self.last_password = ""

    def waiting(self, seconds):
        return self

    def request(self, method, path, query=None, headers=None):
        self.last_password = password_in(headers)
        if self.last_password not in self.accepted:
            raise EngineError("denied", 401, "denied")
        return b""


def password_in(headers):
    return json.loads(base64.urlsafe_b64decode(headers["X-Registry-Auth"]))["password"]


@pytest.mark.parametrize("accepted", [["file"], ["variable"], ["variable", "file"]])
def test_the_login_that_the_registry_accepts_is_used(tmp_path, monkeypatch, accepted):
    (tmp_path / "config.json").write_text(json.dumps(auths("file")))
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    monkeypatch.setenv("DOCKER_AUTH_CONFIG", json.dumps(auths("variable")))
    engine, image = Registry(*accepted), f"{HOST}/shop:1"
    nodes = Nodes(None, engine, None, "shop", print, sends_logins=True)
    assert password_in(nodes.login(image)) == accepted[0]
    for transfer in (images.pull, images.push):
        transfer(engine, image)
        assert engine.last_password == accepted[0]
