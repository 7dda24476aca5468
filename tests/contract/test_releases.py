"""Today's provision keeps the promises of every recorded release.

The tests on clusters in tests/integration compare the remaining section, the output of clusters.
"""

import json
import re
from functools import partial
from pathlib import Path

import pytest

from tests.contract import deployed, local_outputs, python_api, surface
from tests.contract.contradictions import CONTRADICTIONS, Contradiction
from tests.contract.facts import RELEASES, dump, load, records
from tests.contract.promises import OF_CLUSTER, assert_kept
from tests.integration.command_line import provision

DOCS = Path(__file__).parents[2] / "docs"
OF_RUNS = {"exit code", "output"}


def test_commands_variables_modules_and_the_python_api_are_kept() -> None:
    keys = {key for facts in records().values() for key in facts}
    sections = {key[0] for key in keys} - {*OF_RUNS, OF_CLUSTER}
    assert_kept(surface.describe(keys), *((section,) for section in sections))


def test_exit_codes_and_reports_are_kept(tmp_path: Path) -> None:
    environment = {"DOCKER_HOST": f"unix://{tmp_path}/no-engine", "PROVISION_CLUSTER": "recorded"}
    run = partial(provision, folder=tmp_path, expect=None, env=environment)
    assert_kept(local_outputs.collect(run, tmp_path), *((section,) for section in OF_RUNS))


@pytest.mark.parametrize("release", records())
def test_a_record_is_complete_and_in_the_format_of_the_recorder(release: str) -> None:
    text = (RELEASES / f"{release}.txt").read_text()
    assert dump(load(text)) == text
    sections = {key[0] for key in load(text)}
    assert sections >= {*OF_RUNS, OF_CLUSTER, "command", "fixture", "module", "python", "role"}


@pytest.mark.parametrize("release", records())
def test_a_release_has_its_deployments_recorded(release: str) -> None:
    stacks = json.loads((deployed.RECORDS / f"{release}.json").read_text())
    assert stacks.keys() >= {"compose", "mesh", "swarm"}


@pytest.mark.parametrize("entry", CONTRADICTIONS, ids=lambda entry: entry.mention)
def test_a_contradiction_is_about_a_record_and_in_the_upgrade_notes(entry: Contradiction) -> None:
    keys = {key for release, facts in records().items() if entry.is_about(release) for key in facts}
    assert any(re.fullmatch(entry.facts, " > ".join(key)) for key in keys)
    pages = DOCS.parent / "CHANGELOG.md", DOCS / "reference" / "release-changes.md"
    assert any(entry.mention in " ".join(page.read_text().split()) for page in pages)


def test_the_reference_lists_exactly_the_supported_modules() -> None:
    page = (DOCS / "reference" / "python.md").read_text()
    listed = re.findall(r"^\| `(provision[\w.]*)` \|", page, re.M)
    assert sorted(listed) == sorted(python_api.MODULES + python_api.EARLIER_MODULES)
