"""A replacement that an earlier release has begun is finished with the files that it has left."""

import subprocess

import pytest

from tests.simulator.fixtures import lab, tools, unformed  # noqa: F401 - fixtures
from tests.stored.recordings import DATA, REPLACEMENT, VALUE, WITH_REPLACEMENT, WORKER, WORKER_STACK

# ruff: noqa: F811 - the tests' arguments name these fixtures


@pytest.mark.parametrize("release", sorted({"0.6.0", *WITH_REPLACEMENT}))
def test_the_new_machine_gets_the_data_and_the_marks_of_its_home(lab, release):
    folder = lab.store.directory / "replacing"
    subprocess.run(["tar", "-xzf", DATA / release / REPLACEMENT, "-C", folder.parent], check=True)
    (folder / WORKER).rename(folder / "lab-node-2")
    assert "has saved it" in lab.run("down --check")

    lab.run("node replace 2 --yes")

    volume = lab[2].path(f"{WORKER_STACK}_rows")
    for place in (volume, lab[2].path("/srv/files")):
        assert (place / "log").read_text() == f"{VALUE}\n"
    assert list(volume.parent.glob("provision-home-*"))
    assert not list(folder.iterdir())
