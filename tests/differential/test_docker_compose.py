"""A project means the same to provision as the output of `docker compose config` for it.

PROVISION_TEST_COMPOSE names another program than that of Debian 13, such as Compose 5.
PROVISION_TEST_RECORD=yes stores its answers for test_recorded_merges.py.
"""

import json
import os
import subprocess

import pytest
from hypothesis import given

from tests.differential import merges
from tests.differential.comparison import generated
from tests.integration.online.downloads import download
from tests.unit.compose.todays_project import FILES, read

pytestmark = [pytest.mark.differential, pytest.mark.long]


@pytest.fixture(scope="module")
def compose(tmp_path_factory):
    if program := os.environ.get("PROVISION_TEST_COMPOSE"):
        return program
    folder = tmp_path_factory.mktemp("compose")
    (package,) = download("trixie", ["docker-compose"], folder / "downloads")
    subprocess.run(["dpkg-deb", "-x", package, folder], check=True)
    return next(folder.rglob("cli-plugins/docker-compose"))


@pytest.mark.parametrize("profile", ["tools", "other"])
@pytest.mark.parametrize(
    "line", ["A=a b # c", "A='$TAG #'", 'A="${TAG}\\n\\""', "A=a#b", "A= a ", "A=${NO:-x}"]
)
def test_both_read_the_same_services(compose, tmp_path, monkeypatch, profile, line):
    monkeypatch.chdir(tmp_path)
    ours = read(FILES | {"local.env": line}, profiles=[profile]).stack
    command = [compose, "-p", "st", "--profile", profile, "config"]
    text = subprocess.check_output(command, env={"HOME": str(tmp_path)}, text=True)
    (tmp_path / "compose.override.yaml").unlink()
    theirs = read({"compose.yaml": text}, profiles=[profile]).stack
    assert {s["Name"]: s for s in ours.services} == {s["Name"]: s for s in theirs.services}
    assert ours.dependencies == theirs.dependencies


def answer(compose, files, variables):
    with merges.project(files, variables) as folder:
        command = [compose, "-p", "st", "config"]
        text = subprocess.check_output(command, env={"HOME": folder, **variables}, text=True)
        return text.replace(folder, ".")


@generated(300)
@given(merges.projects())
def test_both_merge_alike(compose, files):
    merges.compare(files, {}, answer(compose, files, {}))


def test_the_recorded_cases_agree(compose):
    answers = {name: answer(compose, *case) for name, case in merges.CASES.items()}
    if os.environ.get("PROVISION_TEST_RECORD"):
        merges.ANSWERS.write_text(json.dumps(answers, indent=0) + "\n")
    for name, case in merges.CASES.items():
        merges.compare(*case, answers[name])
