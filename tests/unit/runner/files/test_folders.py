"""Folders of the controller are divided into parts and read once for all hosts."""

from pathlib import Path

import pytest

from provision.runner.files.contents import MAX_INLINE_SIZE, Content
from provision.runner.files.folders import BATCH_SIZE, Batches, Part, Tree


class CountingReader:
    """Counts how often files are read."""

    def __init__(self) -> None:
        self.times = 0

    def __call__(self, part: Part) -> Content:
        self.times += 1
        return Content(Path(part.path).read_bytes())


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    (tmp_path / "sub").mkdir()
    for name, content in {"a": "1", "b": "2", "sub/c": "3"}.items():
        (tmp_path / name).write_text(content)
    return tmp_path


def steps(tree: Tree) -> list[str | list[str]]:
    return [
        step.below if isinstance(step, Part) else [part.below for part in step]
        for step in tree.steps
    ]


def test_consecutive_small_files_are_combined(folder: Path) -> None:
    (folder / "big").write_bytes(bytes(MAX_INLINE_SIZE + 1))
    assert steps(Tree(str(folder), False)) == ["", ["a", "b"], "big", "sub", ["sub/c"]]


def test_combined_files_have_a_maximum_size(tmp_path: Path) -> None:
    count = BATCH_SIZE // MAX_INLINE_SIZE + 1
    for number in range(count):
        (tmp_path / str(number)).write_bytes(bytes(MAX_INLINE_SIZE))
    assert [len(step) for step in Tree(str(tmp_path), False).steps[1:]] == [count - 1, 1]


def test_a_single_file_is_not_combined(tmp_path: Path) -> None:
    (tmp_path / "a").write_text("1")
    tree = Tree(str(tmp_path), False)
    assert tree.has_one_file
    assert steps(tree) == ["", "a"]


def batch(folder: Path, number: int = 1) -> tuple[Part, ...]:
    step = Tree(str(folder), False).steps[number]
    assert not isinstance(step, Part)
    return step


def test_files_are_read_once_for_all_hosts(folder: Path) -> None:
    batches, reader = Batches(), CountingReader()
    for _ in range(3):
        files = batches.get(batch(folder), True, reader)
        assert [content.data for content in files] == [b"1", b"2"]
    assert reader.times == 2


def test_changed_files_are_read_again_for_the_next_host(folder: Path) -> None:
    """With the free strategy, a task of another host can change the files in the meantime."""
    batches, reader = Batches(), CountingReader()
    batches.get(batch(folder), True, reader)
    (folder / "new").write_text("9")
    (folder / "new").rename(folder / "a")
    files = batches.get(batch(folder), True, reader)
    assert [content.data for content in files] == [b"9", b"2"]


def test_decrypted_and_encrypted_contents_are_cached_separately(folder: Path) -> None:
    batches, reader = Batches(), CountingReader()
    for decrypt in (True, False):
        batches.get(batch(folder), decrypt, reader)
    assert reader.times == 4


def test_the_next_host_retries_unreadable_files(folder: Path) -> None:
    def fail(part: Part) -> Content:
        raise OSError("unreadable")

    batches = Batches()
    with pytest.raises(OSError, match="unreadable"):
        batches.get(batch(folder), True, fail)
    assert len(batches.get(batch(folder), True, CountingReader())) == 2


def test_old_batches_are_released(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("provision.runner.files.folders.MAX_BATCHES", 1)
    batches, reader = Batches(), CountingReader()
    for number in (1, 3, 3, 1):
        batches.get(batch(folder, number), True, reader)
    assert reader.times == 2 + 1 + 2


@pytest.mark.parametrize("target", [".", "..", "../..", "link"])
def test_a_link_that_forms_a_cycle_stays_a_link(folder: Path, target: str) -> None:
    (folder / "sub/link").symlink_to(target)
    assert Tree(str(folder), True).steps[-1] == Part(f"{folder}/sub/link", "sub/link", "link")


def test_a_link_is_followed_until_it_leads_back(tmp_path: Path) -> None:
    for name, other in (("inside", "outside"), ("outside", "inside")):
        (tmp_path / name).mkdir()
        (tmp_path / name / other).symlink_to(f"../{other}")
    kinds = {part.below: part.kind for part in Tree(str(tmp_path / "inside"), True).steps}
    assert kinds == {"": "folder", "outside": "folder", "outside/inside": "link"}
