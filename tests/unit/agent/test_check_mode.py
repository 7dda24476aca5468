"""Test the values that the agent adds to results in check mode."""

from pathlib import Path

import pytest

from provision.agent.main import execute


@pytest.mark.parametrize(
    ("args", "warning"),
    [
        ({"owner": "nosuchuser"}, "failed to look up user with name 'nosuchuser'"),
        ({"group": "54321"}, "failed to look up group with gid 54321"),
        ({"owner": "root", "group": "0"}, ""),
    ],
)
def test_an_owner_that_does_not_exist_is_a_warning(
    tmp_path: Path, args: dict[str, str], warning: str
) -> None:
    request = {"module": "file", "args": {"path": str(tmp_path), **args}, "check": True}
    reply, _ = execute(request, b"", None)
    assert "\n".join(reply["result"].get("warnings", [])).startswith(warning)
    assert bool(warning) == ("warnings" in reply["result"])
