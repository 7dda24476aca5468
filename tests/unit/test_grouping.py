"""Messages that many nodes share are shown once, and the exceptions in full."""

import pytest

from provision import grouping

NODES = [f"n{number}" for number in range(1, 31)]
WORDS = [f"db-{letter}" for letter in "abcdefghijkl"]


@pytest.mark.parametrize(
    ("nodes", "text"),
    [
        (NODES[:5], "n1, n2, n3, n4, n5"),
        (NODES, "n1 to n30"),
        (["db", *NODES[:6], *NODES[7:9], *NODES[10:]], "db, n1 to n6, n8, n9, n11 to n30"),
        ([f"web{number:02}.example" for number in range(7, 14)], "web07.example to web13.example"),
        (["a1", "b2", "c3", "d4", "e5", "f6"], "a1, b2, c3, d4, e5, f6"),
        (WORDS, "db-a, db-b, db-c and 9 more"),
    ],
)
def test_names_are_listed_as_ranges(nodes: list[str], text: str) -> None:
    assert grouping.names(nodes) == text


def test_a_complete_list_omits_no_name() -> None:
    assert grouping.names(WORDS, complete=True) == ", ".join(WORDS)


def test_messages_may_differ_in_the_nodes_name_address_and_measurements() -> None:
    lines = [f"{n} at 127.0.0.{i} is {i}.5 s late; run `ssh {n}`" for i, n in enumerate(NODES)]
    assert grouping.condensed([*lines, "n7 is stopped"]) == [
        "n1 at 127.0.0.0 is 0.5 s late; run `ssh n1` (same for 29 more: n2 to n30)",
        "n7 is stopped",
    ]


@pytest.mark.parametrize(("usual", "other"), [("port 7946", "port 2377"), ("1.8.7", "1.9.7")])
def test_another_port_or_version_is_another_message(usual: str, other: str) -> None:
    lines = [f"{node} has {other if node == 'n9' else usual}" for node in NODES]
    assert grouping.condensed(lines)[1:] == [f"n9 has {other}"]


def test_messages_of_a_few_nodes_and_lists_of_other_things_stay() -> None:
    lines = [*(f"{n} is stopped" for n in NODES[:5]), *(f"volume v on {n}" for n in NODES), *NODES]
    assert grouping.condensed(lines) == lines


@pytest.mark.parametrize("indent", ["", "  "])
def test_an_error_keeps_the_lines_of_each_node_together(indent: str) -> None:
    entries = [
        f"{indent}{node}: failed\nhint: {'reboot' if node == 'n9' else 'free space'}"
        for node in NODES
    ]
    message = "\n".join(["error: it failed", *entries, "hint: try again"])
    assert grouping.condensed_error(message).splitlines() == [
        "error: it failed",
        f"{indent}n1: failed (same for 28 more: n2 to n8, n10 to n30)",
        "hint: free space",
        f"{indent}n9: failed",
        "hint: reboot",
        "hint: try again",
    ]


def test_joined_findings_of_many_nodes_can_be_condensed() -> None:
    findings = [f"{node} cannot be reached: timeout" for node in NODES]
    assert grouping.joined(findings[:2]) == "; ".join(findings[:2])
    assert grouping.condensed_error(grouping.joined(findings)) == (
        "n1 cannot be reached: timeout (same for 29 more: n2 to n30)"
    )
