"""A throwaway removes only those clusters whose process has ended without removing them."""

import shutil

import pytest

from provision.cluster.commands import throwaway as module
from provision.cluster.commands.throwaway import end_lease, throwaway
from provision.errors import MachineError


@pytest.fixture
def locked(monkeypatch):
    """Replace `down`, and provide the names of the clusters for which it fails."""
    names = set()

    def down(root, name):
        if name in names:
            raise MachineError("it is locked")
        shutil.rmtree(root / "clusters" / name)

    monkeypatch.setattr(module, "down", down)
    return names


def survives_another_throwaway(store):
    with throwaway(store.root):
        return store.directory.exists()


def test_running_and_kept_clusters_stay(tmp_path, locked):
    with throwaway(tmp_path) as cluster:
        cluster.store.directory.mkdir(parents=True)
        assert survives_another_throwaway(cluster.store)
        cluster.is_kept = True
    assert survives_another_throwaway(cluster.store)


@pytest.mark.parametrize("is_adopted", [False, True])
def test_a_failed_removal_is_repeated_unless_the_cluster_is_adopted(
    tmp_path, locked, capsys, is_adopted
):
    with pytest.raises(MachineError), throwaway(tmp_path) as cluster:
        cluster.store.directory.mkdir(parents=True)
        locked.add(cluster.store.name)
    assert survives_another_throwaway(cluster.store)
    assert "warning: cannot remove" in capsys.readouterr().err
    locked.clear()
    if is_adopted:
        end_lease(cluster.store)
    assert survives_another_throwaway(cluster.store) == is_adopted
