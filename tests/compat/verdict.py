"""Compare the outcome of a case with the recorded outcome of ansible-playbook."""

import difflib
import json
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import pytest

from tests.compat import ansible_venv, tool
from tests.compat.case import Case
from tests.compat.node import Node


def judge(case: Case, scratch: Path, mode: str | None, node: Node | None = None) -> None:
    """Fail the test unless provision has the same outcome as Ansible.

    Parameters:
        scratch: an empty folder for this test.
        mode: "verify" or "record" also runs ansible-playbook; None uses its recording.
        node: the node for a case with ``node``.
    """
    expected = _run_ansible(case, scratch / "ansible", mode, node) if mode else case.recorded()
    assert expected is not None, (
        "the recording of this case is missing or outdated; create it with `pytest tests/"
        f"{'integration/' if node else ''}compat -k {case.path.stem} --ansible=record`"
    )
    outcome, output = tool.run_provision(case, scratch / "provision", node)
    if case.differs:
        _check_declared_difference(case, expected, outcome, output)
    elif problems := differences(expected, outcome):
        pytest.fail("\n".join([*problems, "--- provision printed", output]), pytrace=False)


def _run_ansible(case: Case, scratch: Path, mode: str, node: Node | None) -> dict[str, Any]:
    outcome, output = tool.run_ansible(case, scratch, node)
    recording = {"by": ansible_venv.version(newest=True), "case": case.checksum, **outcome}
    if mode == "record":
        if recording != case.recorded():
            case.recording.write_text(json.dumps(recording, indent=1, ensure_ascii=False) + "\n")
        (scratch / "printed").write_text(output)
    elif problems := differences(case.recorded() or {}, recording):
        pytest.fail("\n".join(["not as recorded", *problems, output]), pytrace=False)
    return recording


def _check_declared_difference(
    case: Case, expected: dict[str, Any], outcome: dict[str, Any], output: str
) -> None:
    assert differences(expected, outcome), "the case declares a difference, but there is none"
    if case.exits:
        assert tuple(run["exit"] for run in outcome["runs"]) == case.exits, output
    for text in case.says:
        assert text in output
    assert case.exits or case.says, "the case needs `exit` or `says` to describe the difference"


def differences(expected: dict[str, Any], outcome: dict[str, Any]) -> list[str]:
    """Return the differences between Ansible's outcome and provision's, one per line."""
    ansible, provision = (
        dict(_flatten(_comparable_facts(expected))),
        dict(_flatten(_comparable_facts(outcome))),
    )
    names = [*ansible, *(name for name in provision if name not in ansible)]
    output_differences = [
        line
        for before, after in zip(_outputs(expected), _outputs(outcome), strict=False)
        for line in difflib.unified_diff(before, after, "ansible", "provision", lineterm="")
    ]
    return output_differences + [
        f"{name}: ansible {ansible.get(name, '-')!r}, provision {provision.get(name, '-')!r}"
        for name in names
        if ansible.get(name) != provision.get(name)
    ]


def _outputs(outcome: dict[str, Any]) -> list[list[str]]:
    return [run.get("output", []) for run in outcome.get("runs", [])]


def _comparable_facts(outcome: dict[str, Any]) -> dict[str, Any]:
    runs = [{**run, "output": None} for run in outcome.get("runs", [])]
    return {"runs": runs, "files": outcome.get("files")}


def _flatten(value: Any, name: str = "") -> list[tuple[str, Any]]:
    if isinstance(value, dict) and value:
        items: Iterable[tuple[Any, Any]] = value.items()
    elif isinstance(value, list) and value:
        items = enumerate(value)
    else:
        return [(name, value)]
    return [entry for key, part in items for entry in _flatten(part, f"{name}/{key}".lstrip("/"))]
