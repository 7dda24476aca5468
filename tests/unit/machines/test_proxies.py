"""The proxies that nodes use. Their passwords never appear in command lines or images."""

import os
from pathlib import Path

import pytest

from provision.machines import proxies
from provision.machines.debian_sources import Mirror
from provision.machines.mmdebstrap import build_root
from provision.resources import resource

PRIVATE = "http://me:password@proxy.example:3128"
SHARED = "http://cache.example:3142"


@pytest.fixture(autouse=True)
def apt(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Replace apt-config with a script that prints a file."""
    for name in ("http_proxy", "https_proxy", "no_proxy"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)
    script, configuration = tmp_path / "apt-config", tmp_path / "apt.conf"
    script.write_text(f"#!/bin/sh\ncat {configuration}\n")
    script.chmod(0o755)
    configuration.touch()
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    return configuration


@pytest.mark.parametrize(
    ("environment", "expected"),
    [
        ({}, None),
        ({"NO_PROXY": "a"}, None),
        ({"HTTPS_PROXY": ""}, {}),
        ({"HTTP_PROXY": PRIVATE}, {"http_proxy": PRIVATE}),
        ({"https_proxy": SHARED, "HTTPS_PROXY": "x"}, {"https_proxy": SHARED}),
        ({"HTTP_PROXY": "p", "NO_PROXY": "a,b"}, {"http_proxy": "p", "no_proxy": "a,b"}),
    ],
)
def test_proxies_come_from_the_environment(
    environment: dict[str, str], expected: dict[str, str] | None
) -> None:
    assert proxies.download_proxies(environment) == expected


def test_a_proxy_of_apt_with_a_password_is_not_written_to_images(apt: Path) -> None:
    direct_option = 'Acquire::http::Proxy::mirror.example "DIRECT"'
    apt.write_text(f'Acquire "";\nAcquire::http::Proxy "{SHARED}";\n{direct_option};\n')
    assert proxies.apt_options() == [f'Acquire::http::Proxy "{SHARED}"', direct_option]
    assert proxies.download_proxies({}) is None
    apt.write_text(f'Acquire::http::Proxy "{PRIVATE}";\n{direct_option};\n')
    assert proxies.apt_options() == [direct_option]
    assert proxies.download_proxies({}) == {"http_proxy": PRIVATE, "https_proxy": PRIVATE}
    assert proxies.download_proxies({"https_proxy": SHARED}) == {"https_proxy": SHARED}


def test_the_password_is_only_in_mmdebstraps_environment(
    apt: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HTTP_PROXY", PRIVATE)
    script = apt.with_name("mmdebstrap")
    script.write_text('#!/bin/sh\nprintf "%s" "$http_proxy $*"\n')
    script.chmod(0o755)
    output = build_root(
        "bookworm",
        resource("images", "node"),
        Mirror(("deb http://mirror.example/debian bookworm main",), None),
        lambda machine, line: None,
        take=b"".join,
        discard=lambda result: None,
    ).decode()
    assert output.startswith(f"{PRIVATE} --variant=minbase")
    assert output.count("me:password") == 1


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("http://127.0.0.1:3128", True),
        ("localhost:3128", True),
        ("http://me:password@[::1]:3128", True),
        (PRIVATE, False),
        ("10.0.0.1:3128", False),
    ],
)
def test_nodes_cannot_reach_a_proxy_on_the_loopback(url: str, expected: bool) -> None:
    assert proxies.is_on_loopback(url) == expected
