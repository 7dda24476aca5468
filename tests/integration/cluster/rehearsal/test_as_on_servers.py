"""A playbook has the same verdict, recaps and files in a rehearsal as on new servers.

``DIFFERENTIAL_SCALE=10`` runs ten times as many generated repositories.
"""

import os
import uuid

import pytest

from provision.machines.docker import labels
from provision.machines.docker.engine import Engine
from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.rehearsal.repositories import FAULTS, PIECES, Verdict, generate
from tests.integration.cluster.rehearsal.stand_ins import (
    Outcome,
    files_in,
    recaps,
    stand_ins,
    verdict_of,
)

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(600)]

DEFAULT_COUNT = 5
SCALE = max(1.0, float(os.environ.get("DIFFERENTIAL_SCALE", "1")))


def rehearse(folder) -> Outcome:
    cluster = CommandLine(folder, f"r{uuid.uuid4().hex[:6]}")
    options = ("--on", cluster.cluster, "--up", "--driver docker --cpus 1 --memory 1024")
    try:
        result = cluster.run("rehearse", "site.yml", "-i", "production", *options, expect=None)
        print("--- in the rehearsal", result.stdout, result.stderr, sep="\n")
        of_cluster = {"label": f"{labels.CLUSTER}={cluster.cluster}"}
        files = {
            labels.machine_name(container): files_in(container.name)
            for container in Engine().client.containers.list(filters=of_cluster)
        }
        return Outcome(verdict_of(result), recaps(result.stdout), files)
    finally:
        if cluster.state.exists():
            cluster.run("down", "--yes")


def test_the_default_seeds_cover_every_choice():
    repositories = [generate(seed) for seed in range(DEFAULT_COUNT)]
    complete = [r for r in repositories if r.verdict is not Verdict.FAILED]
    assert {name for r in complete for name in r.plays} >= set(PIECES)
    assert {name for r in repositories for name in r.plays} >= set(FAULTS)
    assert all(r.verdict is not Verdict.PASSED for r in repositories if FAULTS.keys() & r.plays)
    assert {r.verdict for r in repositories} == set(Verdict)
    assert len({r.login.user for r in repositories}) == 3
    assert {r.login.port for r in repositories} == {22, 2222}
    assert {len(r.hosts) for r in repositories} == {2, 3}
    assert {r.variables_folder for r in repositories} == {"production", "."}
    assert {r.has_private_network for r in complete if "controller" in r.plays} == {True, False}
    assert {r.has_alias for r in complete if "templates" in r.plays} == {True, False}


@pytest.mark.parametrize("seed", range(round(DEFAULT_COUNT * SCALE)))
def test_a_rehearsal_predicts_the_servers_and_sends_them_nothing(seed, tmp_path):
    repository = generate(seed)
    print(repository)
    with stand_ins(repository, tmp_path) as servers:
        rehearsed = rehearse(servers.folder)
        servers.assert_untouched()
        played = servers.play()
    assert played.verdict is repository.verdict
    assert played.recaps and any(played.files.values())
    assert rehearsed.verdict is played.verdict
    assert rehearsed.recaps == played.recaps
    assert rehearsed.files == played.files
