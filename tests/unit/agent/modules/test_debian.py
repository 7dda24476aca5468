"""Versions of packages, the status file of dpkg, and the output of apt-get."""

import os
from pathlib import Path

import pytest

from provision.agent.modules import user
from provision.agent.packages import aptget, dpkg
from provision.agent.task import UNSUPPORTED, Completed, ModuleFailed
from provision.report.text import diff_lines

STATUS = """Package: tar
Status: install ok installed
Architecture: amd64
Version: 1.34+dfsg-1.2
Provides: archiver (= 1), tar-static
Description: x
 a line
 Version: not this one

Package: gone
Status: deinstall ok config-files
Architecture: all
Version: 1

Package: libc6
Status: install ok installed
Architecture: i386
Version: 2
"""


@pytest.mark.parametrize(
    ("older", "newer"),
    [
        ("1.0", "1.1"),
        ("1.9", "1.10"),
        ("1.0~rc1", "1.0"),
        ("1.0~~", "1.0~"),
        ("1.0", "1.0+b1"),
        ("1.0-1", "1.0-1.1"),
        ("9", "1:0"),
        ("1.0a", "1.0+"),
        ("1.0-1~deb12u1", "1.0-1"),
        ("2.06", "2.6.1"),
        ("20.10.24+dfsg1-1+b3", "26.1.5+dfsg1-9+b1"),
    ],
)
def test_versions_are_ordered_as_in_dpkg(older: str, newer: str) -> None:
    assert dpkg.compare(older, newer) < 0 < dpkg.compare(newer, older)
    assert dpkg.compare(older, older) == 0


def test_the_status_file_is_parsed(tmp_path: Path) -> None:
    path = tmp_path / "status"
    path.write_text(STATUS)
    packages = dpkg.packages(str(path))
    tar = packages.installed("tar")
    assert tar and tar.version == "1.34+dfsg-1.2" and tar.provides == ("archiver", "tar-static")
    assert packages.installed("gone") is None and packages.find("gone")
    assert packages.installed("libc6:i386") and not packages.installed("libc6:amd64")
    assert [package.name for package in packages.providers["archiver"]] == ["tar"]
    path.write_text(STATUS.replace("1.34+dfsg-1.2", "1.35"))
    os.utime(path, ns=(1, 1))
    updated_tar = dpkg.packages(str(path)).installed("tar")
    assert updated_tar and updated_tar.version == "1.35"
    with pytest.raises(ModuleFailed, match="Debian"):
        dpkg.packages(str(tmp_path / "none"))


@pytest.mark.parametrize(
    ("text", "version", "satisfied"),
    [
        ("tar", "1", True),
        ("tar=1.2*", "1.2-3", True),
        ("tar=1.2", "1.2-3", False),
        ("tar>=1.2", "1.10", True),
        ("tar >= 1.2", "1.1", False),
    ],
)
def test_package_requests_are_parsed(text: str, version: str, satisfied: bool) -> None:
    assert dpkg.parse_request(text).satisfied_by(version) is satisfied


def test_invalid_package_requests_are_refused() -> None:
    for text in ("", "a b", "=1", "a="):
        with pytest.raises(ModuleFailed):
            dpkg.parse_request(text)


def test_errors_contain_the_relevant_lines_of_apt() -> None:
    stderr = (
        "W: noise\nThe following packages have unmet dependencies:\n"
        " a : Depends: b (>= 2) but 1 is to be installed\n"
        "E: Unable to correct problems, you have held broken packages.\n"
    )
    message = aptget.failure_reason(Completed(100, "Reading package lists...\n", stderr))
    assert message.startswith("a : Depends: b (>= 2) but 1 is to be installed; E: Unable")
    lock_error = "E: Could not get lock /var/lib/dpkg/lock-frontend. It is held by process 1 (apt)"
    assert "lock_timeout" in aptget.failure_reason(Completed(100, "", lock_error))


def test_the_output_of_a_simulation_is_parsed() -> None:
    stdout = (
        "Inst hello (2.10-3 Debian:12.5/stable [amd64])\n"
        "Inst tar [1.34] (1.35 Debian:12/stable [amd64]) []\nRemv tree [2.1.0-1]\nConf hello (x)\n"
    )
    assert aptget.parse_simulation(stdout) == [
        ("Inst", "hello", None, "2.10-3"),
        ("Inst", "tar", "1.34", "1.35"),
        ("Remv", "tree", "2.1.0-1", None),
    ]


def test_a_ppa_is_left_to_ansible(call):
    assert call("apt_repository", repo="ppa:example/tools")[UNSUPPORTED]


def test_the_diff_of_apt_has_the_versions_and_the_summary(call, monkeypatch) -> None:
    summary = "The following packages will be REMOVED:\n  a b\n  c\n0 upgraded, 3 to remove."
    output = f"Reading state information...\n{summary}\nRemv a [1.0]\n"
    monkeypatch.setattr(aptget, "run", lambda *arguments: Completed(0, output, ""))
    monkeypatch.setattr(aptget, "fetched_at", lambda: 0)
    monkeypatch.setattr(dpkg, "packages", list)
    diff = call("apt", check=True, diff=True, autoremove=True)["diff"]
    assert diff["prepared"] == summary
    assert diff_lines(diff)[3:] == ["-a 1.0", *summary.splitlines()]


@pytest.mark.parametrize(
    ("password", "is_hash"),
    [
        ("$6$rounds=5000$salt$" + "a" * 86, True),
        ("$y$j9T$salt$digest", True),
        ("!", True),
        ("$6$salt$" + "a" * 85, False),
        ("$5$salt$" + "+" * 43, False),
        ("plain", False),
    ],
)
def test_a_damaged_password_hash_is_recognized(password: str, is_hash: bool) -> None:
    assert user.looks_like_hash(password) is is_hash
