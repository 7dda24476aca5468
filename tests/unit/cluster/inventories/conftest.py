"""Provide a project folder as the current folder."""

from pathlib import Path

import pytest

from tests.unit.cluster.inventories.project import Project


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Project:
    project = Project(tmp_path)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PROVISION_DIR", str(project.workspace))
    monkeypatch.setenv("PROVISION_CLUSTER", "lab")
    return project
