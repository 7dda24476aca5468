"""Upgrades of Consul follow the paths that HashiCorp supports."""

import itertools
import re
from pathlib import Path

import pytest
import yaml

from provision.cluster.model import vulnerabilities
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
        ("1.21.5+ent", "2.1.0", ["2.0.4"]),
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


def consul_warning(*versions):
    return " ".join(vulnerabilities.of_consul({f"n{n}": v for n, v in enumerate(versions, 1)}))


@pytest.mark.parametrize(
    ("version", "names"),
    [
        ("1.8.7", ["CVE-2026-87090", "CVE-2021-37219"]),
        ("1.8.15", ["CVE-2026-87090"]),
        ("1.9.0", ["CVE-2026-87090", "CVE-2021-37219"]),
        ("1.22.7", ["CVE-2026-87090"]),
        ("1.22.12+ent", []),
        ("2.0.3", ["CVE-2026-87090"]),
        ("2.0.4", []),
        ("2.1.0", []),
        (RELEASES[-1], []),
        ("unknown", []),
    ],
)
def test_a_version_has_the_vulnerabilities_before_its_fixes(version, names):
    assert re.findall(r"CVE[-\d]+", consul_warning(version, version)) == names


def test_a_vulnerable_consul_gets_the_next_step_of_its_upgrade():
    assert f"`provision consul upgrade --version {RELEASES[-1]}`" in consul_warning(*["2.0.3"] * 2)
    assert "--version 1.10.12`, then" in consul_warning("1.8.7", "1.8.7")
    assert f"--version {RELEASES[-1]}+ent`" in consul_warning("2.0.3+ent", "2.0.3+ent")
    assert consul_warning("2.2.5", "2.0.3").startswith("Consul 2.0.3 on n2 lets")
    assert "--version 2.2.5`" in consul_warning("2.2.5", "2.0.3")
    assert consul_warning("2.0.3") == ""  # There is no other node.


@pytest.mark.parametrize(
    ("version", "source", "has_workers", "command"),
    [
        ("29.9.2", "docker-ce", True, ["provision swarm upgrade"]),
        ("26.1.5+dfsg1", "distribution", True, ["provision up -e docker_source=docker-ce"]),
        ("29.9.2", "docker-ce", False, []),
        ("29.9.3", "docker-ce", True, []),
        ("29.10.0", "docker-ce", True, []),
    ],
)
def test_a_vulnerable_docker_gets_the_upgrade_of_its_source(version, source, has_workers, command):
    lines = vulnerabilities.of_docker({"n1": version}, source=source, has_workers=has_workers)
    assert re.findall("`(.*)`", " ".join(lines)) == command


def test_the_manual_lists_the_known_vulnerabilities():
    page = (Path(__file__).parents[4] / "docs" / "operations.md").read_text()
    rows = dict(re.findall(r"(?m)^\| (CVE\S+) \|.*\| (.*) \|$", page))
    assert {name: set(re.findall(r"\d[\d.]+", fixes)) for name, fixes in rows.items()} == {
        entry.name: {fixed.removesuffix("+ent") for fixed in entry.fixed_in}
        for entry in vulnerabilities.TABLE
    }
