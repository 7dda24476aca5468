"""The Spec of a stack's service is compared with the one that an Engine returns."""

import copy
from typing import Any

import pytest

from provision.agent.docker.stack_specs import differences, other_mode, spec_for_update

DESIRED_SPEC: dict[str, Any] = {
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
    current = copy.deepcopy(DESIRED_SPEC)
    current["TaskTemplate"].update(
        {"ForceUpdate": 3, "Runtime": "container", "Placement": {"Platforms": [{}]}}
    )
    current["TaskTemplate"]["ContainerSpec"].update(
        {"Image": "i:1@sha256:" + "a" * 64, "Isolation": "default", "DNSConfig": {}}
    )
    current["UpdateConfig"].update({"FailureAction": "pause", "MaxFailureRatio": 0})
    current.update(more)
    return current


def test_values_that_an_engine_adds_do_not_count_as_differences():
    assert differences(from_engine(), DESIRED_SPEC) == {}


def test_order_and_the_default_tag_do_not_count_as_differences():
    mounts = [{"Type": "volume", "Source": name, "Target": f"/{name}"} for name in "ab"]
    current, desired_spec = copy.deepcopy(DESIRED_SPEC), copy.deepcopy(DESIRED_SPEC)
    current["TaskTemplate"]["ContainerSpec"].update(
        {"Image": "i:latest@sha256:" + "a" * 64, "Mounts": mounts, "Env": ["A=1", "B=2"]}
    )
    desired_spec["TaskTemplate"]["ContainerSpec"].update(
        {"Image": "i", "Mounts": mounts[::-1], "Env": ["B=2", "A=1"]}
    )
    assert differences(current, desired_spec) == {}
    current["TaskTemplate"]["ContainerSpec"]["Args"] = ["one", "two"]
    desired_spec["TaskTemplate"]["ContainerSpec"]["Args"] = ["two", "one"]
    assert list(differences(current, desired_spec)) == ["TaskTemplate.ContainerSpec.Args"]


@pytest.mark.parametrize(
    ("change", "path"),
    [
        ({"Mode": {"Replicated": {"Replicas": 5}}}, "Mode.Replicated"),
        ({"Mode": {"Replicated": {"Replicas": 0}}}, "Mode.Replicated"),
        ({"UpdateConfig": {"Parallelism": 0}}, "UpdateConfig.Parallelism"),
        ({"Labels": {}}, "Labels.com.docker.stack.namespace"),
        ({"Labels": {**DESIRED_SPEC["Labels"], "empty": ""}}, "Labels.empty"),
        ({"EndpointSpec": {"Mode": "dnsrr"}}, "EndpointSpec.Mode"),
    ],
)
def test_each_difference_is_found(change, path):
    assert list(differences(from_engine(**change), DESIRED_SPEC)) == [path]


def test_a_removed_setting_is_a_difference():
    desired_spec = copy.deepcopy(DESIRED_SPEC)
    del desired_spec["TaskTemplate"]["ContainerSpec"]["Env"]
    path = "TaskTemplate.ContainerSpec.Env"
    assert differences(from_engine(), desired_spec) == {path: (["A=1"], None)}


def test_another_image_or_digest_is_a_difference():
    desired_spec = copy.deepcopy(DESIRED_SPEC)
    for image in ("i:2", "i:1@sha256:" + "b" * 64):
        desired_spec["TaskTemplate"]["ContainerSpec"]["Image"] = image
        assert list(differences(from_engine(), desired_spec)) == [
            "TaskTemplate.ContainerSpec.Image"
        ]


def test_an_update_keeps_the_counter_of_forced_updates():
    assert spec_for_update(from_engine(), DESIRED_SPEC)["TaskTemplate"]["ForceUpdate"] == 3
    assert "ForceUpdate" not in DESIRED_SPEC["TaskTemplate"]


def test_a_change_of_the_mode_is_found():
    assert other_mode(from_engine(), {"Mode": {"Global": {}}})
    assert not other_mode(from_engine(), {"Mode": {"Replicated": {"Replicas": 1}}})
