import pytest

from provision.templating.plugins import PLUGINS


@pytest.fixture(autouse=True)
def _own_plugins(monkeypatch):
    """Forget a test's plugin folders, which the process would keep for all later playbooks."""
    monkeypatch.setattr(PLUGINS, "_projects", [])
    monkeypatch.setattr(PLUGINS, "_local", {})
    monkeypatch.setattr(PLUGINS, "_lookups", None)
    monkeypatch.setattr(PLUGINS, "_registered_project_count", 0)
