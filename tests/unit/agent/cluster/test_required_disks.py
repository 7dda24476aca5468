"""A note of a disk makes Docker's unit require that disk."""

import pytest

from provision.agent.cluster import disk_notes


@pytest.fixture
def drop_ins(tmp_path, monkeypatch):
    (tmp_path / "record").touch()
    monkeypatch.setattr(disk_notes, "DOCKER_RECORD", str(tmp_path / "record"))
    monkeypatch.setattr(disk_notes, "DROP_INS", str(tmp_path / "unit"))
    return lambda: sorted(file.read_text().splitlines()[-1] for file in tmp_path.glob("unit/*"))


def test_docker_requires_a_disk_while_a_source_is_on_it(tmp_path, drop_ins):
    first, second = str(tmp_path / "a"), str(tmp_path / "b")
    disk_notes.write(first, "/mnt/disk/rows", "/mnt/disk")
    disk_notes.write(second, '/mnt/5% "x"/rows', '/mnt/5% "x"')
    assert drop_ins() == [r'RequiresMountsFor="/mnt/5%% \"x\""', 'RequiresMountsFor="/mnt/disk"']
    disk_notes.forget(second)
    assert drop_ins() == ['RequiresMountsFor="/mnt/disk"']
    disk_notes.write(first, "/mnt/disk/rows", "/")
    assert drop_ins() == []


def test_an_engine_that_provision_does_not_manage_is_left_alone(tmp_path, drop_ins):
    (tmp_path / "record").unlink()
    disk_notes.write(str(tmp_path / "a"), "/mnt/disk/rows", "/mnt/disk")
    assert drop_ins() == []
