"""Whatever an edit does to any host, it does to a chosen host of the same kind.

Both revisions run for all hosts on this machine. ``DIFFERENTIAL_SCALE=10`` generates ten times as
many repositories.
"""

import os

import pytest

from tests.integration.cluster.rehearsal.random_projects import git
from tests.integration.command_line import provision
from tests.unit.choice import fleets
from tests.unit.choice.projects import choose

pytestmark = pytest.mark.long

SCALE = max(1, int(os.environ.get("DIFFERENTIAL_SCALE", "1")))


def files_after_run(folder, root):
    provision("play", "site.yml", "-c", "local", "-e", f"root={root}", folder=folder, expect=None)
    return {tuple(file.name.split("-")): file.read_text() for file in root.iterdir()}


@pytest.mark.parametrize("seed", range(len(fleets.FEATURES) * SCALE))
def test_each_effect_is_one_of_a_chosen_host(seed, tmp_path):
    folder = tmp_path / "shop"
    fleets.generate(seed, folder)
    choice = choose(folder)
    git(tmp_path, "clone", folder, "old")
    old, new = (files_after_run(tmp_path / n, tmp_path / f"of-{n}") for n in ("old", "shop"))
    assert sum(name == "done" for _, name in old) == 20

    effects = {}
    for host, name in old.keys() | new.keys():
        if (pair := (old.get((host, name)), new.get((host, name))))[0] != pair[1]:
            effects.setdefault(host, {})[name] = pair
    assert not choice.doubt
    assert effects.keys() & choice.hosts.keys() <= choice.reasons.keys()
    for host, kind in choice.kinds.items():
        first = choice.first_of_kind[kind]
        assert effects.get(host) == effects.get(first), f"{first} stands for {host}"
