"""Build a root file system with a script that replaces mmdebstrap."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from provision.errors import MachineError
from provision.machines.debian_sources import Mirror
from provision.machines.mmdebstrap import build_root
from provision.resources import resource

MIRROR = Mirror(("deb http://mirror.example/debian bookworm main",), None)


class FakeImport:
    """Read a tar archive as `docker import` does, and record discarded results."""

    def __init__(self) -> None:
        self.discarded: list[bytes] = []
        self.lines: list[str] = []

    def take(self, chunks: Iterator[bytes]) -> bytes:
        return b"".join(chunks)

    def fail(self, chunks: Iterator[bytes]) -> bytes:
        raise MachineError(f"no tar: {b''.join(chunks)!r}")

    def progress(self, machine: str, line: str) -> None:
        self.lines.append(line)

    def run(self, *, fail: bool = False) -> bytes:
        return build_root(
            "bookworm",
            resource("images", "node"),
            MIRROR,
            self.progress,
            take=self.fail if fail else self.take,
            discard=self.discarded.append,
        )


@pytest.fixture
def script(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    path = tmp_path / "mmdebstrap"
    path.touch(mode=0o755)
    return path


def test_the_tar_is_passed_on_and_steps_are_reported(script: Path) -> None:
    script.write_text(
        "#!/bin/sh\n"
        "echo 'I: running apt-get update...' >&2\n"
        "echo 'Get:1 http://mirror.example/debian bookworm InRelease' >&2\n"
        "echo 'I: installing essential packages...' >&2\n"
        "echo 'I: removing tempdir /tmp/mmdebstrap.x...' >&2\n"
        "printf tar\n"
    )
    fake_import = FakeImport()
    assert fake_import.run() == b"tar"
    assert fake_import.lines == [
        "node image: reading the package lists",
        "node image: installing essential packages",
    ]
    assert fake_import.discarded == []


def test_an_image_from_an_incomplete_tar_is_discarded(script: Path) -> None:
    script.write_text("#!/bin/sh\nprintf half\necho 'E: no space left' >&2\nexit 7\n")
    fake_import = FakeImport()
    with pytest.raises(MachineError, match="exit code 7") as caught:
        fake_import.run()
    assert "E: no space left" in (caught.value.hint or "")
    assert fake_import.discarded == [b"half"]


@pytest.mark.parametrize(
    ("line", "remedy"),
    [
        ("tar: ./usr/bin/perl: Cannot write: No space left on device", "set TMPDIR"),
        ("E: unable to pick chroot mode automatically", "run `make prerequisites`"),
        ("E: Failed to fetch http://mirror.example/InRelease", "check apt's mirror"),
        ("E: an unknown problem", "run the same command again"),
    ],
)
def test_the_hint_begins_with_the_remedy(script: Path, line: str, remedy: str) -> None:
    script.write_text(f"#!/bin/sh\necho '{line}' >&2\nexit 1\n")
    with pytest.raises(MachineError) as caught:
        FakeImport().run()
    assert (caught.value.hint or "").startswith(remedy)


def test_the_hint_shows_the_error_of_a_hook_instead_of_its_script(script: Path) -> None:
    script.write_text(
        "#!/bin/sh\nexec >&2; echo useradd: no range\n"
        "echo E: setup failed: E: command failed: chroot; seq 50; echo E: failed; exit 1\n"
    )
    with pytest.raises(MachineError) as caught:
        FakeImport().run()
    assert caught.value.hint.endswith("useradd: no range\n  E: failed")


def test_an_mmdebstrap_error_takes_precedence_over_an_import_error(script: Path) -> None:
    script.write_text("#!/bin/sh\nprintf half\nexit 7\n")
    with pytest.raises(MachineError, match="exit code 7"):
        FakeImport().run(fail=True)
    script.write_text("#!/bin/sh\nprintf whole\n")
    with pytest.raises(MachineError, match="no tar: b'whole'"):
        FakeImport().run(fail=True)
