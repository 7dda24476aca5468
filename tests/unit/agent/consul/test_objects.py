"""Test how Consul objects are compared with a module's parameters."""

import pytest

from provision.agent.consul.agent import check_definition
from provision.agent.consul.grants import IDENTITIES, POLICIES
from provision.agent.modules import consul_agent_check, consul_kv, consul_role
from provision.agent.quantities import duration, same_duration
from provision.agent.task import ModuleFailed, ModuleTask

CURRENT_LINKS = [{"ID": "1", "Name": "one"}, {"ID": "2", "Name": "two"}]


def role(**args):
    return consul_role.SPEC.validate({"name": "r", **args}, on_node=True)


@pytest.mark.parametrize(
    ("requested", "same"),
    [
        ([{"name": "two"}, {"id": "1"}], True),
        ([{"name": "one", "id": "1"}, {"name": "two"}], True),
        ([{"name": "one"}], False),
        ([{"name": "one"}, {"id": "1"}], False),
        ([{"name": "one", "id": "2"}, {"name": "two"}], False),
        ([], False),
    ],
)
def test_links_can_use_names_or_ids(requested, same):
    desired_links = POLICIES.encode(role(policies=requested)["policies"])
    assert POLICIES.same(CURRENT_LINKS, desired_links) is same


def test_a_link_needs_a_name_or_id():
    with pytest.raises(ModuleFailed, match="neither name nor id"):
        POLICIES.encode(role(policies=[{}])["policies"])


def test_the_order_of_identities_does_not_matter():
    services = IDENTITIES[0]
    requested = [{"name": "b", "datacenters": ["y", "x"]}, {"service_name": "a"}]
    encoded = services.encode(role(service_identities=requested)["service_identities"])
    current = [{"ServiceName": "a"}, {"ServiceName": "b", "Datacenters": ["x", "y"]}]
    assert services.same(current, encoded)
    assert not services.same(current[:1], encoded)
    assert services.same(None, [])


@pytest.mark.parametrize(
    ("given", "expected"), [("10", "10s"), (1.5, "1.5s"), ("1m30s", "1m30s"), (None, None)]
)
def test_durations_are_parsed(given, expected):
    assert duration("ttl", given) == expected


def test_equal_durations_can_be_written_differently():
    assert same_duration("1m0s", "60s")
    assert same_duration("", "0s")
    assert not same_duration("1m0s", "61s")
    assert not same_duration("soon", "1s")


@pytest.mark.parametrize(
    ("args", "error"),
    [
        ({}, "one of http, tcp, ttl"),
        ({"http": "http://x"}, "interval"),
        ({"ttl": "soon"}, "ttl"),
    ],
)
def test_invalid_checks_are_refused(args, error):
    validated_args = consul_agent_check.SPEC.validate({"name": "c", **args}, on_node=True)
    with pytest.raises(ModuleFailed, match=error):
        check_definition(validated_args, validated_args["args"])


@pytest.mark.parametrize("check", [False, True])
@pytest.mark.parametrize("key", ["", "/", "//", ".", "/a/../"])
def test_deleting_every_key_is_refused(key, check):
    # Nothing listens on port 1, so a regression cannot delete real keys.
    args = {"key": key, "recurse": True, "state": "absent", "port": 1}
    task = ModuleTask(consul_kv.SPEC.validate(args, on_node=True), check, False, b"")
    with pytest.raises(ModuleFailed, match="every key"):
        consul_kv.run(task)
