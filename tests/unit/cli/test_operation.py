"""Destructive commands need confirmation."""

from pathlib import Path

import pytest

from provision.cli.app import run
from provision.cluster.commands.down import down
from provision.errors import UsageError
from provision.machines.driver import Endpoint
from provision.machines.store import ClusterStore
from tests.unit.cluster.static_cluster import static_cluster


def test_a_destructive_command_changes_nothing_without_a_terminal_to_confirm_on(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path))
    static_cluster(tmp_path, {"lab-node-1": Endpoint("127.0.0.1", "root", 1)})
    assert run(["machine", "rm", "lab-node-1"]) == 2
    error = capsys.readouterr().err
    assert "nothing was changed" in error
    assert "use --yes to confirm it" in error


def test_an_imported_cluster_is_not_removed_without_confirmation(tmp_path: Path) -> None:
    store = ClusterStore(tmp_path, "lab")
    store.imported.parent.mkdir(parents=True)
    store.imported.touch()

    def refuse(question: str) -> None:
        assert question == "Forget the imported cluster 'lab'?"
        raise UsageError("not confirmed")

    with pytest.raises(UsageError, match="not confirmed"):
        down(tmp_path, "lab", accept=refuse)
    assert store.imported.exists()
    down(tmp_path, "lab")
    assert not store.imported.exists()
