"""A file that the user may not see does not count as gone."""

from types import SimpleNamespace

from provision.machines.vagrant import leftovers, networks, programs, survivors, virtualbox
from provision.paths import is_missing
from tests.unit.unseen import denied


def test_only_an_absent_file_is_missing(tmp_path):
    (tmp_path / "file").touch()
    assert not is_missing(tmp_path / "file")
    assert is_missing(tmp_path / "other")
    assert is_missing(tmp_path / "file" / "below")
    with denied(tmp_path):
        assert not is_missing(tmp_path / "file")


def test_a_machine_whose_logs_cannot_be_seen_is_not_deleted(tmp_path, monkeypatch):
    answers = {
        "list": '"provision-box_1700000000000_1" {id}',
        "showvminfo": f'VMState="poweroff"\nLogFldr="{tmp_path}/Logs"',
    }
    commands = []
    for module in (programs, virtualbox):
        monkeypatch.setattr(module, "output_of", lambda command: answers[command[1]])
    monkeypatch.setattr(programs, "run", commands.append)
    with denied(tmp_path):
        leftovers.remove_imports()
    assert commands == []
    leftovers.remove_imports()
    assert commands == [["VBoxManage", "unregistervm", "id", "--delete"]]


def test_a_machine_whose_folder_cannot_be_seen_still_has_its_disk(tmp_path):
    folder = SimpleNamespace(spare=lambda name: tmp_path)
    survivors.replace_machine(folder, "a", "id", f"{tmp_path}/machines/a.vbox")
    with denied(tmp_path / "machines"):
        assert survivors.has_disk(folder, "virtualbox", "a")
    assert not survivors.has_disk(folder, "virtualbox", "a")


def test_a_cluster_that_cannot_be_seen_keeps_its_subnet(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    with networks.reservation(tmp_path / "other" / "shape.json"):
        (link,) = (tmp_path / "provision" / "subnets").iterdir()
    with denied(tmp_path / "other"), networks.reservation(tmp_path / "shape.json"):
        assert link.is_symlink()
    with networks.reservation(tmp_path / "shape.json"):
        assert not link.is_symlink()
