"""Upgrades of Consul follow the paths that HashiCorp supports."""

import itertools

import pytest
import yaml

from provision.cluster.model.upgrade_path import (
    RELEASES,
    require_supported,
    require_valid,
    steps_between,
)
from provision.errors import UsageError
from provision.resources import resource


@pytest.mark.parametrize(
    ("old", "new", "steps"),
    [
        ("1.8.7", "1.8.19", []),
        ("1.8.7", "1.10.12", []),
        ("1.9.17", "1.11.0", ["1.10.12"]),
        ("1.12.0", "1.15.1", ["1.14.11"]),
        ("1.21.5", "2.0.4", []),
        ("1.21.5+ent", "2.1.0", ["2.0.3"]),
        ("2.0.4", "2.2.1", []),
        ("2.0.4", "2.3.1", ["2.2.0"]),
    ],
)
def test_an_upgrade_skips_at_most_one_release(old: str, new: str, steps: list[str]) -> None:
    assert steps_between(old, new) == steps


def test_each_suggested_step_is_supported() -> None:
    for old, new in itertools.combinations(RELEASES, 2):
        for first, second in itertools.pairwise([old, *steps_between(old, new), new]):
            require_supported([first], second)


@pytest.mark.parametrize(
    ("running", "new", "hint"),
    [
        (["1.8.7"], "1.14.0", "--version 1.10.12`, then the same for 1.12.9, 1.14.0"),
        (["1.12.9", "1.14.2"], "1.16.6", "--version 1.14.2`"),
        (["1.12.9", "1.14.2"], "1.12.9", "restore"),
    ],
)
def test_a_refusal_names_the_next_step(running: list[str], new: str, hint: str) -> None:
    with pytest.raises(UsageError) as refusal:
        require_supported(running, new)
    assert hint in str(refusal.value.hint)


@pytest.mark.parametrize("text", ["1.22", "latest", "v2.0.4", "2.0.4/../x"])
def test_an_incomplete_version_is_refused(text: str) -> None:
    with pytest.raises(UsageError, match="is not a version of Consul"):
        require_valid(text)


def test_the_role_knows_the_same_releases() -> None:
    role = resource("playbooks", "roles", "consul")
    series = yaml.safe_load((role / "vars" / "main.yml").read_text())["consul_release_series"]
    assert series == [version.rpartition(".")[0] for version in RELEASES]
    defaults = yaml.safe_load((role / "defaults" / "main.yml").read_text())
    assert defaults["consul_default_version"] in RELEASES
