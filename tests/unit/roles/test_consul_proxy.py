"""The proxy for containers serves only clients on its own node."""

from typing import Any

import pytest

from tests.unit.roles.test_consul import ROLE, value


@pytest.fixture
def proxy() -> dict[str, Any]:
    names: dict[str, Any] = {"__name__": "proxy"}
    exec((ROLE / "files" / "consul-proxy").read_text(), names)
    names["bridge_addresses"] = lambda: {"172.17.0.1"}
    names["serve"] = lambda address: pytest.fail(f"listens on {address}")
    return names


def test_the_route_to_a_client_decides_whether_it_is_served(proxy: dict[str, Any]) -> None:
    routes = {"172.17.0.2": "172.17.0.1", "10.0.0.1": "10.0.0.1", "10.0.0.2": "10.0.0.1"}
    proxy["own_address_toward"] = routes.get
    assert list(filter(proxy["is_on_this_node"], routes)) == ["172.17.0.2", "10.0.0.1"]


@pytest.mark.parametrize("address", ["0.0.0.0", "10.0.0.1"])
def test_the_proxy_listens_only_on_a_bridge(proxy: dict[str, Any], address: str) -> None:
    with pytest.raises(SystemExit, match="consul_dns_container_address"):
        proxy["main"](address)


@pytest.mark.parametrize("has_proxy", [True, False])
@pytest.mark.parametrize(
    ("setting", "wanted"),
    [(True, True), ("yes", True), ("false", False), (["web"], None), (3, None)],
)
def test_only_a_boolean_switches_consuls_proxy(setting, wanted, has_proxy):
    unit = {"stat": {"exists": has_proxy}}
    result = value("consul_wants_proxy", consul_containers=setting, consul_proxy_unit=unit)
    assert result is (has_proxy if wanted is None else wanted)
