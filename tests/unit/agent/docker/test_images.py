"""Load images on an Engine with the containerd image store."""

import io
import json

import pytest

from provision.agent.docker.engine_api import Engine
from provision.agent.docker.images import load
from provision.agent.task import ModuleFailed
from tests.unit.agent.docker.fake_engine import FakeEngine


def load_with_a_full_disk(fake: FakeEngine) -> str:
    lines = (
        "Loaded image: small:1",
        "Loaded image: shop/web:1",
        "Error unpacking image shop/web:1: apply layer error: no space left on device",
    )
    answer = "".join(json.dumps({"stream": f"{line}\n"}) + "\r\n" for line in lines)
    fake.answers["POST", "/images/load"] = (200, answer.encode())
    with pytest.raises(ModuleFailed) as caught:
        load(Engine(fake.host), io.BytesIO(b"archive"))
    return caught.value.message


def test_an_image_that_was_not_unpacked_is_an_error_and_is_removed(fake: FakeEngine) -> None:
    fake.answers["DELETE", "/images/shop/web:1"] = (200, [{"Untagged": "shop/web:1"}])
    message = load_with_a_full_disk(fake)
    assert "cannot unpack image shop/web:1" in message and "/var/lib/containerd" in message
    assert "docker image rm" not in message
    removals = [(path, query) for method, _, path, query, _ in fake.requests if method == "DELETE"]
    assert [path for path, _ in removals] == ["/images/shop/web:1"]
    assert "force" not in removals[0][1]


def test_the_error_says_if_the_unusable_image_remains(fake: FakeEngine) -> None:
    fake.answers["DELETE", "/images/shop/web:1"] = (409, {"message": "a container uses it"})
    assert "run `docker image rm shop/web:1`" in load_with_a_full_disk(fake)
