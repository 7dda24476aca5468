"""Which volumes count as a mere copy of an image's program."""

import os
import shutil
import time

import pytest

from provision.agent.cluster import copied_program


@pytest.fixture
def volume(tmp_path):
    """Return a copy of the 20 files that the folder ``root`` has below usr/src."""
    (source := tmp_path / "root/usr/src").mkdir(parents=True)
    for number in range(20):
        (source / f"{number}.php").write_text(f"file {number}")
    return shutil.copytree(source, tmp_path / "volume")


def compare(volume, skipped=(), started_in=60):
    root = volume.parent / "root"
    skipped = [str(root / path) for path in skipped]
    return copied_program.compare(str(volume), str(root), skipped, time.time() + started_in)


def test_a_file_from_the_time_of_the_copy_counts_as_generated(volume, monkeypatch):
    assert compare(volume) == {"generated": []}
    (volume / "config.php").write_text("salt")
    born = (volume / "config.php").stat().st_mtime
    monkeypatch.setattr(copied_program, "_birth", lambda path: born)
    assert compare(volume) == {"generated": ["config.php"]}


@pytest.mark.parametrize("name", ["plugin.php", "1.php"])
def test_a_file_that_was_added_or_changed_later_is_named(volume, name):
    (volume / name).write_text("file X")
    os.utime(volume / name, (0, time.time() + 3600))
    assert compare(volume) == {"later_file": name}


def test_a_later_file_with_an_old_date_is_named(volume, monkeypatch):
    (volume / "unpacked.php").write_text("old")
    os.utime(volume / "unpacked.php", (0, 0))
    monkeypatch.setattr(copied_program, "_birth", lambda path: 100 * ("unpacked" in path))
    assert compare(volume) == {"later_file": "unpacked.php"}


def test_a_volume_with_many_other_files_is_no_program(volume):
    for number in range(3):
        (volume / f"row-{number}").write_text("data")
    assert compare(volume) == {}


def test_mounts_and_files_that_the_container_has_written_are_no_part_of_the_image(volume):
    assert compare(volume, skipped=["usr/src"]) == {}
    assert compare(volume, started_in=-3600) == {}
