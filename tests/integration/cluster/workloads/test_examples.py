"""Deploy the shipped examples, and update one behind the other.

The tests share one cluster and depend on their order.
"""

import base64

import pytest

from provision.stacks.example_images import BUILT_TRAEFIK
from tests.integration.cluster.conftest import CommandLine
from tests.waiting import eventually

from .hammer import Hammer, get
from .shop import addresses

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.scenario, pytest.mark.timeout(900)]


def test_the_web_example_requires_its_password(lab: CommandLine) -> None:
    lab.run("deploy", "example", "web")
    address = addresses(lab)[0]
    assert get(address, "/", 8080) == (200, "hello")
    assert get(address, "/private/", 8080)[0] == 401
    password = (lab.state / "examples" / "web.password").read_text().strip()
    token = base64.b64encode(f"admin:{password}".encode()).decode()
    status, text = get(address, "/private/", 8080, {"Authorization": f"Basic {token}"})
    assert (status, "account" in text) == (200, True)


def test_no_request_through_traefik_fails_during_an_update(
    lab: CommandLine, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TRAEFIK_IMAGE", BUILT_TRAEFIK)  # The nodes may reach no registry.
    lab.run("deploy", "example", "traefik", timeout=900)
    node_addresses = addresses(lab)

    def responding_tasks(address: str) -> set[str]:
        responses = [get(address, "/cgi-bin/who") for _ in range(9)]
        return {text for status, text in responses if status == 200}

    for address in node_addresses:
        assert eventually(lambda address=address: len(responding_tasks(address)) == 3)  # type: ignore[misc]
    monkeypatch.setenv("WEB_PAGE", "two")
    with Hammer(node_addresses) as hammer:
        lab.run("deploy", "example", "web")
        count = hammer.answers["two"]
        assert eventually(lambda: hammer.answers["two"] > count + 50)
    assert hammer.failures == []
    assert hammer.answers["hello"] > 0
    assert [get(address, "/")[1] for address in node_addresses] == ["two"] * 3
