"""Compose files mean the same to provision as the output of `docker stack config` for them.

That output is one file with long forms, absolute paths and no variables. It needs no Engine.
"""

import subprocess
from pathlib import Path

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from provision.compose import Source, load_stack
from provision.located import parse_compose
from tests.differential.comparison import generated
from tests.differential.compose_files import (
    ENV_FILES,
    INTERPOLATIONS,
    SCALARS,
    VARIABLES,
    Files,
    Plain,
    stacks,
)
from tests.differential.differences.compose import IN_FILES
from tests.differential.stack_settings import REFUSED, compare_settings, translate, translated
from tests.integration.online.docker_packages import docker_packages

pytestmark = [pytest.mark.differential, pytest.mark.long]


@pytest.fixture(scope="module")
def client(tmp_path_factory):
    """Provide a recent `docker`, because that of Debian 12 lacks `stack config`."""
    folder = tmp_path_factory.mktemp("client")
    (package,) = (file for file in docker_packages() if file.name.startswith("docker-ce-cli_"))
    subprocess.run(["dpkg-deb", "-x", package, folder], check=True)
    return folder / "usr/bin/docker"


@pytest.fixture
def compare(client, tmp_path):
    def compare(files):
        paths = files.write(tmp_path / "app")
        ours = translate(paths)
        return compare_settings(files, ours, normalized(client, paths, tmp_path), IN_FILES)

    return compare


def normalized(client, paths, folder):
    options = ["--config", folder, "--host", f"unix://{folder}/none"]
    command = [client, *options, "stack", "config", *(f"-c{path}" for path in paths)]
    result = subprocess.run(command, env=VARIABLES, capture_output=True, text=True)
    if result.returncode:
        return {REFUSED: result.stderr}
    document = parse_compose(result.stdout.replace("$", "$$"), "output")
    web = document["services"]["web"]
    # The output repeats env_file beside its content, and omits limits of 0.
    web.pop("env_file", None)
    web["ulimits"] = {name: limit or 0 for name, limit in web.get("ulimits", {}).items()}
    source = Source(document, "output", "", lambda path, at: Path(path).read_bytes())
    return translated(lambda: load_stack("st", [source], {}))


@generated(100)
@given(stacks(files=1, settings=4))
@example(Files(({"ports": ["0.0.0.0:18080:80", "18053:53/UDP", "18090-18092:80", "0:80"]},)))
@example(Files(({"volumes": ["~/data:/data", "/a:/b:ro,rw"], "labels": {"a": Plain("=")}},)))
@example(Files(({"extra_hosts": ["db:10.0.0.1", "db:::1"], "stop_grace_period": ".5s"},)))
@example(Files(({"command": 'sh -c "echo \\$$A" # comment'},), encoding="utf-16"))
@example(Files(({"stop_grace_period": "${UNSET:-10}"},)))
@example(Files(({"networks": ["front"]},), ({"networks": {"front": {"ipam": {}}}},)))
def test_one_file_agrees(compare, files):
    compare(files)


@generated(120)
@given(stacks(files=2, settings=2) | stacks(files=3, settings=1))
@example(Files(({}, {"volumes": ["./data:/data"], "env_file": "a.env"})))
@example(
    Files(({"ports": ["80:80"]}, {"ports": [{"target": 80, "published": 80, "mode": "host"}]}))
)
@example(Files(({"ports": ["80:80"], "dns": "10.0.0.1"}, {"ports": ["80:81"], "dns": "10.0.0.2"})))
@example(Files(({"secrets": ["two"]}, {}), ({}, {"secrets": {"two": {"file": "one.txt"}}})))
@example(Files(({"dns": "10.0.0.1"}, {"environment": {"A": Plain("2024-01-02")}})))
@example(Files(({"stop_grace_period": 10}, {"stop_grace_period": "5s"})))
def test_merged_files_agree(compare, files):
    compare(files)


@generated(60)
@given(INTERPOLATIONS)
@example("admin:${UNSET:-$2y$05$abc}")
@example("${UNSET:-$apr1$salt$hash}")
@example("${UNSET:-{}")
@example("${SET:+$2y$05$abc}")
def test_variables_agree(compare, text):
    compare(Files(({"labels": {"text": text}},)))


@generated(30)
@given(ENV_FILES, st.dictionaries(st.sampled_from("ABC"), SCALARS))
@example("A=a\x0cb\nB=1\nB\n", {})
def test_environments_agree(compare, env_file, environment):
    compare(Files(({"env_file": "a.env", "environment": environment},), env_file=env_file))


@pytest.mark.parametrize("difference", IN_FILES, ids=lambda difference: difference.subject)
def test_each_listed_difference_exists(compare, difference):
    assert difference in compare(difference.example)
