"""Files are replaced atomically, with the requested permissions."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from provision import whole_file


@pytest.fixture(autouse=True)
def _umask() -> Iterator[None]:
    previous = os.umask(0o027)
    yield
    os.umask(previous)


@pytest.mark.parametrize("durable", [False, True])
def test_a_reader_of_the_old_file_keeps_its_content(tmp_path: Path, durable: bool) -> None:
    file = tmp_path / "file"
    file.write_text("old")
    with file.open() as reader:
        whole_file.write(file, "neü", durable=durable)
        assert reader.read() == "old"
    assert file.read_bytes() == "neü".encode()
    assert list(tmp_path.iterdir()) == [file]


def test_files_are_private_unless_the_caller_asks_for_the_umask(tmp_path: Path) -> None:
    whole_file.write(tmp_path / "key", b"")
    whole_file.write(tmp_path / "report", b"", mode=whole_file.ORDINARY)
    with whole_file.replacing(tmp_path / "archive", mode=whole_file.ORDINARY):
        pass
    modes = {file.name: file.stat().st_mode & 0o777 for file in tmp_path.iterdir()}
    assert modes == {"key": 0o600, "report": 0o640, "archive": 0o640}


def test_an_existing_file_stays_without_overwrite(tmp_path: Path) -> None:
    file = tmp_path / "file"
    whole_file.write(file, "first", overwrite=False)
    with pytest.raises(FileExistsError):
        whole_file.write(file, "second", overwrite=False)
    assert file.read_text() == "first"
    assert list(tmp_path.iterdir()) == [file]


def test_a_failed_write_leaves_no_temporary_file(tmp_path: Path) -> None:
    (tmp_path / "folder").mkdir()
    with pytest.raises(IsADirectoryError):
        whole_file.write(tmp_path / "folder", "text")
    assert [path.name for path in tmp_path.iterdir()] == ["folder"]


def test_a_name_may_have_the_maximum_length(tmp_path: Path) -> None:
    file = tmp_path / ("n" * 255)
    whole_file.write(file, "text")
    assert file.read_text() == "text"
