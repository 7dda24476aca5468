"""An entry keeps a snapshot and no machines, or else nothing."""

import os
import shutil
import time
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from provision.errors import DataError, MachineError
from provision.machines.places import cache_directory
from provision.rehearsal.changes import cache
from provision.rehearsal.changes.record import Record, State
from tests.unit.changes.records import machine, text

OLD = Record([State({"web": machine({"/etc/a": text("a", by_dpkg=True)})})])
SLOW = 6


class Engine:
    """Takes the place of the commands that the cache calls.

    Attributes:
        machines, networks, snapshots: the names of the clusters that have them.
    """

    def __init__(self):
        self.machines, self.networks, self.snapshots = set(), set(), set()
        self.booted = {"web": machine({"/etc/a": text("a")})}
        self.temporary_files, self.nodes = "", []

    def create(self, entry):
        entry.store.directory.mkdir(parents=True, exist_ok=True)
        self.restore(None, entry.store.name, None)

    def restore(self, root, name, snapshot):
        self.machines.add(name)
        self.networks.add(name)

    def down(self, root, name):
        if (root / "clusters" / name / "damaged").exists():
            raise DataError("the state is damaged")
        for names in (self.machines, self.networks, self.snapshots):
            names.discard(name)
        shutil.rmtree(root / "clusters" / name)

    def open(self, root, name):
        answers = {"web": SimpleNamespace(stdout=self.temporary_files)}
        view = SimpleNamespace(nodes=[], ask_each=lambda nodes, ask: (answers, []))
        driver = SimpleNamespace(
            machines=lambda spec: [SimpleNamespace(name="web")],
            destroy=lambda spec, machine: self.machines.discard(name),
            cleanup=lambda spec: self.networks.discard(name),
        )
        return SimpleNamespace(
            nodes=self.nodes,
            capabilities=SimpleNamespace(uses_node_images=True),
            as_machines=lambda: SimpleNamespace(view=lambda sessions: view),
            driver=driver,
            spec=None,
        )

    def open_for_change(self, root, name):
        return nullcontext(self.open(root, name))

    def use(self, key="a", seconds=SLOW, old=OLD):
        """Act as `--since` does, and return the machines that the cache has restored."""
        with cache.entry(key) as entry:
            restored = entry.restore((), lambda: None)
            if restored is None:
                assert entry.store.name not in self.machines | self.snapshots
                self.create(entry)
                (entry.folder / "tree").mkdir(exist_ok=True)
                entry.save(old, seconds)
        assert entry.store.name not in self.machines | self.networks
        return restored


@pytest.fixture
def engine(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    engine = Engine()
    monkeypatch.setattr(cache, "Cluster", engine)
    monkeypatch.setattr(cache, "down", engine.down)
    monkeypatch.setattr(cache.record, "take", lambda cluster, replacements: engine.booted)
    monkeypatch.setattr(cache.snapshot, "restore", engine.restore)
    monkeypatch.setattr(cache.snapshot, "save", lambda root, name, _: engine.snapshots.add(name))
    monkeypatch.setattr(
        cache.snapshot_files, "names", lambda store: ["revision"] * (store.name in engine.snapshots)
    )
    return engine


def trees():
    return sorted(path.parent.name for path in cache_directory().glob("since/*/tree"))


def test_the_second_call_gets_the_machines_with_what_dpkg_has_written(engine):
    assert engine.use() is None
    assert engine.use().machines == OLD.machines
    assert engine.use("b") is None
    assert engine.use() is not None


@pytest.mark.parametrize("obstacle", ["quick", "swarm", "temporary files", "lookup"])
def test_machines_that_are_not_cached_leave_nothing(engine, obstacle):
    engine.nodes = ["manager"] * (obstacle == "swarm")
    engine.temporary_files = "/tmp/a" * (obstacle == "temporary files")
    old = Record(OLD.states, unrecorded=["the lookup pipe"] * (obstacle == "lookup"))
    engine.use(seconds=SLOW - (obstacle == "quick"), old=old)
    assert not engine.snapshots and not trees()


def test_machines_that_a_boot_changes_are_never_saved_again(engine, capsys):
    engine.use()
    engine.booted = {"web": machine({"/etc/a": text("b")})}
    for _ in range(3):
        assert engine.use() is None
        assert not engine.snapshots and not trees()
    assert capsys.readouterr().err.count("a boot changes them: ~ /etc/a on web") == 1


@pytest.mark.parametrize("damage", ["state", "image", "machine"])
def test_a_damaged_cluster_is_built_again(engine, monkeypatch, damage):
    def fail(*arguments):
        raise MachineError("the image is gone")

    engine.use()
    if damage == "machine":
        engine.booted = {}
    else:
        monkeypatch.setattr(cache.snapshot, "restore", fail)
    if damage == "state":
        (cache_directory() / "since/clusters/since-a/damaged").touch()
    assert engine.use() is None
    assert engine.snapshots == {"since-a"}


def test_an_entry_belongs_to_one_command_and_an_interrupt_removes_it(engine):
    with pytest.raises(KeyboardInterrupt), cache.entry("a") as entry:
        engine.create(entry)
        with cache.entry("a") as second, cache.entry("b") as third:
            assert second is None and third is not None
        assert engine.machines == {"since-a"}
        raise KeyboardInterrupt
    assert not engine.machines and not entry.folder.exists()


def test_the_next_command_removes_the_machines_of_a_killed_one(engine):
    engine.use()
    engine.restore(None, "since-a", None)
    engine.use("b")
    assert not engine.machines and engine.snapshots == {"since-a", "since-b"}


def test_only_a_few_recent_entries_stay(engine):
    def use(key, age):
        engine.use(key)
        for path in (cache_directory() / "since" / key).iterdir():
            os.utime(path, (time.time() - age,) * 2)

    use("old", cache.LIFETIME + 60)
    for key, age in zip("abcd", (40, 30, 20, 10), strict=True):
        use(key, age)
        assert "old" not in trees()
    assert trees() == ["b", "c", "d"]
    cache.clear()
    assert not [*trees(), *engine.snapshots, *cache_directory().glob("since/*.lock")]
