"""The Spec of a stack's service is compared with the one that an Engine returns."""

from __future__ import annotations

import copy
from typing import Any

import pytest

from provision.agent.docker.stack_specs import differences, other_mode, spec_for_update

WANTED: dict[str, Any] = {
    "Name": "st_web",
    "Labels": {"com.docker.stack.namespace": "st"},
    "Mode": {"Replicated": {"Replicas": 2}},
    "EndpointSpec": {"Mode": "vip"},
    "UpdateConfig": {"Parallelism": 1},
    "TaskTemplate": {
        "ContainerSpec": {"Image": "i:1", "Init": False, "Env": ["A=1"]},
        "Networks": [{"Target": "n1", "Aliases": ["web"]}],
    },
}


def from_engine(**more):
    """Return the Spec with the values that an Engine adds."""
    current = copy.deepcopy(WANTED)
    current["TaskTemplate"].update(
        {"ForceUpdate": 3, "Runtime": "container", "Placement": {"Platforms": [{}]}}
    )
    current["TaskTemplate"]["ContainerSpec"].update(
        {"Image": "i:1@sha256:" + "a" * 64, "Isolation": "default", "DNSConfig": {}}
    )
    current["UpdateConfig"].update({"FailureAction": "pause", "MaxFailureRatio": 0})
    current.update(more)
    return current


def test_values_that_an_engine_adds_are_no_difference():
    assert differences(from_engine(), WANTED) == {}


def test_order_and_the_default_tag_are_no_difference():
    mounts = [{"Type": "volume", "Source": name, "Target": f"/{name}"} for name in "ab"]
    current, wanted = copy.deepcopy(WANTED), copy.deepcopy(WANTED)
    current["TaskTemplate"]["ContainerSpec"].update(
        {"Image": "i:latest@sha256:" + "a" * 64, "Mounts": mounts, "Env": ["A=1", "B=2"]}
    )
    wanted["TaskTemplate"]["ContainerSpec"].update(
        {"Image": "i", "Mounts": mounts[::-1], "Env": ["B=2", "A=1"]}
    )
    assert differences(current, wanted) == {}
    current["TaskTemplate"]["ContainerSpec"]["Args"] = ["one", "two"]
    wanted["TaskTemplate"]["ContainerSpec"]["Args"] = ["two", "one"]
    assert list(differences(current, wanted)) == ["TaskTemplate.ContainerSpec.Args"]


@pytest.mark.parametrize(
    ("change", "path"),
    [
        ({"Mode": {"Replicated": {"Replicas": 5}}}, "Mode.Replicated"),
        ({"Mode": {"Replicated": {"Replicas": 0}}}, "Mode.Replicated"),
        ({"UpdateConfig": {"Parallelism": 0}}, "UpdateConfig.Parallelism"),
        ({"Labels": {}}, "Labels.com.docker.stack.namespace"),
        ({"EndpointSpec": {"Mode": "dnsrr"}}, "EndpointSpec.Mode"),
    ],
)
def test_each_difference_is_found(change, path):
    assert list(differences(from_engine(**change), WANTED)) == [path]


def test_a_removed_setting_is_a_difference():
    wanted = copy.deepcopy(WANTED)
    del wanted["TaskTemplate"]["ContainerSpec"]["Env"]
    path = "TaskTemplate.ContainerSpec.Env"
    assert differences(from_engine(), wanted) == {path: (["A=1"], None)}


def test_another_image_or_digest_is_a_difference():
    wanted = copy.deepcopy(WANTED)
    for image in ("i:2", "i:1@sha256:" + "b" * 64):
        wanted["TaskTemplate"]["ContainerSpec"]["Image"] = image
        assert list(differences(from_engine(), wanted)) == ["TaskTemplate.ContainerSpec.Image"]


def test_an_update_keeps_the_counter_of_forced_updates():
    assert spec_for_update(from_engine(), WANTED)["TaskTemplate"]["ForceUpdate"] == 3
    assert "ForceUpdate" not in WANTED["TaskTemplate"]


def test_a_change_of_the_mode_is_found():
    assert other_mode(from_engine(), {"Mode": {"Global": {}}})
    assert not other_mode(from_engine(), {"Mode": {"Replicated": {"Replicas": 1}}})
