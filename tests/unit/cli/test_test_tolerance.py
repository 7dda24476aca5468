"""`provision test` tolerates unknown images, unused verifiers and tests of the application."""

from pathlib import Path

import pytest

from provision.testing.discovery import find_tests
from provision.testing.molecule import config, platforms
from tests.integration.ci.test_throwaway import provision

SCENARIO = Path("molecule/default")


def write(files):
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path / "state"))


@pytest.mark.parametrize("image", ["acme/server:12", "geerlingguy/docker-ubuntu2204-ansible"])
def test_a_role_may_use_the_cron_of_an_image_that_provision_does_not_know(image, tmp_path):
    data = {"platforms": [{"name": "one", "image": image, "pre_build_image": True}]}
    settings = config.Config(tmp_path / "molecule.yml", data)
    (only,) = platforms.select(settings, (), [])
    assert platforms.missing_packages(settings, only) == []
    assert "cron" in platforms.doubtful_packages(settings, only)


@pytest.mark.parametrize(
    ("verifier", "options", "code"),
    [
        ("{name: behave}", ["--no-tests"], 0),
        ("{name: behave, enabled: false}", [], 0),
        ("{name: behave}", [], 4),
    ],
)
def test_a_verifier_that_is_not_used_may_have_any_name(project, verifier, options, code):
    write(
        {
            SCENARIO / "molecule.yml": f"verifier: {verifier}",
            SCENARIO / "converge.yml": "- {hosts: localhost, gather_facts: false, tasks: [ping: ]}",
        }
    )
    provision("test", str(SCENARIO), *options, expect=code)


def test_a_test_of_the_application_that_crashes_on_import_is_skipped(project):
    write(
        {
            "tests/test_shop.py": "import os\nos._exit(1)\ndef test_cart(): ...",
            "tests/test_web.py": "def test_page(host): ...",
        }
    )
    assert find_tests(Path("site.yml"), ()) == [Path("tests/test_web.py")]
