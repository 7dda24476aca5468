"""Find the host's Debian mirror in apt's configuration."""

from collections.abc import Iterator
from datetime import date
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from provision.machines import proxies, releases
from provision.machines.debian_sources import (
    Source,
    host_mirror,
    parse_deb822,
    parse_list,
    read_sources,
)
from tests.apt_site import AptSite, apt_site

DEB822 = """\
Types: deb deb-src
# a comment
URIs: {url}/debian
Suites: bookworm bookworm-updates
Components: main contrib
Signed-By: {keyring}

Types: deb
URIs: {url}/debian-security
Suites: bookworm-security
Components: main
Signed-By: {keyring}
"""
ENDED = "deb [check-valid-until=no]"


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[AptSite]:
    """Serve a mirror of Debian 12, and an archive with Debian 11."""
    with apt_site(tmp_path) as site:
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        monkeypatch.setenv("PROVISION_DEBIAN_ARCHIVE", f"{site.url}/archive/")
        monkeypatch.setattr(proxies, "_apt_proxies", dict)
        monkeypatch.setattr(releases, "_END_OF_SUPPORT", {"bullseye": date.min})
        site.add("debian", "bookworm")
        site.add("archive/debian", "bullseye")
        write(
            tmp_path,
            "sources.list.d/debian.list",
            f"# deb {site.url}/old/debian bookworm main\n"
            f"deb-src {site.url}/source/debian bookworm main\n"
            f"deb [arch=amd64] {site.url}/debian/ bookworm main # here\n"
            f"deb {site.url}/debian-security bookworm-security main\n",
        )
        yield site


def lines(site: AptSite, release: str) -> list[str]:
    mirror = host_mirror(release, site.folder)
    return [line.replace(site.url, "") for line in mirror.lines] if mirror else []


def write(apt: Path, name: str, text: str) -> None:
    path = apt / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def test_a_mirror_with_debians_keyring_keeps_all_suites_while_it_is_down(site: AptSite) -> None:
    keyring, url = site.folder / "debian-archive-keyring.gpg", f"{site.url}/down"
    keyring.write_bytes(b"")
    write(site.folder, "apt/sources.list.d/debian.sources", DEB822.format(keyring=keyring, url=url))
    mirror = host_mirror("trixie", site.folder / "apt")
    assert mirror is not None
    assert mirror.keyring == keyring
    assert mirror.lines == (
        f"deb {url}/debian trixie main",
        f"deb {url}/debian trixie-updates main",
        f"deb {url}/debian-security trixie-security main",
    )


@pytest.mark.parametrize("path", ["vendor/debian", "empty/debian", "down/debian"])
def test_a_repository_must_prove_to_be_debians(site: AptSite, path: str) -> None:
    site.add("vendor/debian", "bookworm", origin="Vendor")
    write(site.folder, "sources.list", f"deb {site.url}/{path} bookworm main\n")
    assert lines(site, "bookworm") == ["deb /debian/ bookworm main"]
    write(site.folder, "sources.list.d/debian.list", "")
    assert lines(site, "bookworm") == lines(site, "bullseye") == []


def test_a_supported_release_must_be_on_the_mirror_and_may_not_expire(site: AptSite) -> None:
    site.add("archive/debian", "trixie")
    assert lines(site, "trixie") == []
    site.add("debian", "trixie", expired=True)
    assert lines(site, "trixie") == ["deb /debian/ trixie main"]


def test_the_archive_replaces_a_dropped_release(site: AptSite) -> None:
    assert lines(site, "bullseye") == [f"{ENDED} /archive/debian bullseye main"]


@pytest.mark.parametrize(
    ("on_mirror", "is_archived", "paths"),
    [
        ("current", True, ["/debian-security"]),
        ("expired", False, ["/debian-security"]),
        ("expired", True, ["/archive/debian-security"]),
        ("dropped", True, ["/archive/debian-security"]),
        ("dropped", False, []),
    ],
)
def test_the_security_suite_moves_on_its_own(
    site: AptSite, on_mirror: str, is_archived: bool, paths: list[str]
) -> None:
    site.add("debian", "bullseye")
    if on_mirror != "dropped":
        site.add("debian-security", "bullseye-security", expired=on_mirror == "expired")
    if is_archived:
        site.add("archive/debian-security", "bullseye-security", expired=True)
    security = [f"{ENDED} {path} bullseye-security main" for path in paths]
    assert lines(site, "bullseye") == [f"{ENDED} /debian/ bullseye main", *security]


def test_the_mirror_is_asked_through_apts_proxy(
    site: AptSite, monkeypatch: pytest.MonkeyPatch
) -> None:
    with apt_site(site.folder / "proxy") as proxy:
        proxy.add(f"{site.url}/debian", "trixie")
        options = {"Acquire::http::Proxy": proxy.url}
        monkeypatch.setattr(proxies, "_apt_proxies", lambda: options)
        monkeypatch.setenv("no_proxy", "")
        assert lines(site, "trixie") == ["deb /debian/ trixie main"]
        options["Acquire::http::Proxy::127.0.0.1"] = "DIRECT"
        assert lines(site, "trixie") == []


@pytest.mark.parametrize(
    "line",
    [
        "deb https://tools.example bookworm main",
        "deb https://docker.example/linux/debian bookworm stable",
        "deb [signed-by=/usr/share/keyrings/tools.gpg] https://tools.example/debian bookworm main",
        "deb http://ubuntu.example/ubuntu jammy main universe",
    ],
)
def test_third_party_repositories_are_not_mirrors(tmp_path: Path, line: str) -> None:
    write(tmp_path, "sources.list.d/tools.list", line + "\n")
    assert host_mirror("bookworm", tmp_path) is None


def test_disabled_and_source_stanzas_are_ignored() -> None:
    text = "Types: deb\nEnabled: no\nURIs: http://a.example/debian\nSuites: x\nComponents: main\n"
    assert list(parse_deb822(text)) == []
    assert list(parse_deb822(text.replace("Enabled: no\n", "").replace("deb\n", "deb-src\n"))) == []


def test_a_source_with_an_inline_key_can_be_a_mirror() -> None:
    text = (
        "Types: deb\nURIs: http://a.example/debian\nSuites: bookworm\nComponents: main\n"
        "Signed-By:\n -----BEGIN PGP PUBLIC KEY BLOCK-----\n .\n mQINBF\n"
    )
    (source,) = parse_deb822(text)
    assert source.is_debian
    assert source.signed_by == ""


def test_a_mirror_list_is_replaced_with_its_first_mirror(tmp_path: Path) -> None:
    write(tmp_path, "mirrors/debian.list", "# by hand\nhttp://near.example/debian\tpriority:1\n")
    entry = f"deb mirror+file:{tmp_path}/mirrors/debian.list bookworm main\n"
    write(tmp_path, "sources.list", entry)
    assert [source.uri for source in read_sources(tmp_path)] == ["http://near.example/debian"]


def test_signed_by_is_read_from_a_one_line_entry() -> None:
    (source,) = parse_list('deb [signed-by="/k/debian-archive-keyring.gpg"] http://m x main')
    assert source == Source("http://m", ("x",), ("main",), "/k/debian-archive-keyring.gpg")


def test_apt_without_sources_has_no_mirror(tmp_path: Path) -> None:
    assert host_mirror("bookworm", tmp_path / "nowhere") is None


@given(st.text())
def test_parsers_accept_any_text(text: str) -> None:
    for source in [*parse_list(text), *parse_deb822(text)]:
        assert isinstance(source.is_debian, bool)
