"""Fail a test if provision breaks a promise of a release."""

import re
from collections.abc import Iterable, Mapping

from tests.contract import reports
from tests.contract.contradictions import CONTRADICTIONS, Contradiction
from tests.contract.facts import Facts, Key, breaks, records

OF_CLUSTER = "cluster output"
HOW_TO_FIX = """
Programs that were written for these releases would fail. If users gain by the change, list it in
tests/contract/contradictions.py, and give its upgrade step in CHANGELOG.md.
Do not edit tests/contract/releases/."""


def problems(
    releases: Mapping[str, Facts], current: Facts, contradictions: Iterable[Contradiction]
) -> list[str]:
    """Return a line for each broken promise, and for each contradiction that is not one."""
    lines = []
    for release, recorded in releases.items():
        broken = breaks(recorded, current)
        paths = [" > ".join(key) for key in recorded]
        for entry in (entry for entry in contradictions if entry.is_about(release)):
            matches = re.compile(entry.facts).fullmatch
            if any(map(matches, paths)) and not any(map(matches, broken)):
                lines.append(f"{release}: {entry.facts} holds; remove it from contradictions.py")
            broken = {path: problem for path, problem in broken.items() if not matches(path)}
        lines += [f"{release}: {path} {problem}" for path, problem in broken.items()]
    return lines


def assert_kept(current: Facts, *prefixes: Key) -> None:
    """Compare the facts below the prefixes with those of each release."""
    releases = {
        release: {
            key: attributes
            for key, attributes in recorded.items()
            if any(key[: len(prefix)] == prefix for prefix in prefixes)
            and not _is_in_empty_value(key, current)
        }
        for release, recorded in records().items()
    }
    assert any(releases.values()), f"no release has facts about {prefixes}"
    lines = problems(releases, current, CONTRADICTIONS)
    assert not lines, "\n".join(["", *lines, HOW_TO_FIX])


def assert_outputs_kept(outputs: Mapping[str, str], cluster: str) -> None:
    """Compare what commands printed for a real cluster with what each release printed."""
    current = reports.describe(OF_CLUSTER, outputs, cluster)
    assert_kept(current, *((OF_CLUSTER, line.format(cluster="CLUSTER")) for line in outputs))


def _is_in_empty_value(key: Key, current: Facts) -> bool:
    """Tell whether a key lies in a list that is empty right now, such as a cluster's alerts."""
    return key[0] == OF_CLUSTER and any(
        key[index] == reports.ITEM and key[:index] in current and key[: index + 1] not in current
        for index in range(3, len(key))
    )
