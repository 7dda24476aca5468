"""Destinations are read as ssh reads them, and never become options or commands."""

import pytest

from provision.errors import UsageError
from provision.machines.destination import Destination


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("web", ("web", None, None)),
        ("ann@example.org@Web_1:2222", ("Web_1", "ann@example.org", 2222)),
        ("root@fd00::11", ("fd00::11", "root", None)),
        ("root@fd00::", ("fd00::", "root", None)),
        ("root@[fd00::11]", ("fd00::11", "root", None)),
        ("[fe80::1%eth0]:2222", ("fe80::1%eth0", None, 2222)),
        ("ssh://root@[::1]:22/", ("::1", "root", 22)),
        ("ssh://web", ("web", None, None)),
    ],
)
def test_a_destination_is_read_and_written(text: str, expected: tuple[object, ...]) -> None:
    destination = Destination.parse(text)
    assert destination == expected
    assert Destination.parse(str(destination)) == destination


@pytest.mark.parametrize(
    "text",
    [
        "",
        "@web",
        "a@",
        "-oProxyCommand=x",
        "-l@web",
        "a b",
        "web:",
        "web:0",
        "web:65536",
        "web:x",
        "[::1",
        "[::1]22",
        "a:b:c",
        "web%h",
        "$(id)@web",
        "ssh://web/path",
    ],
)
def test_other_text_is_refused(text: str) -> None:
    with pytest.raises(UsageError):
        Destination.parse(text)
