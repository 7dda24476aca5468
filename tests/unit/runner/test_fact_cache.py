"""Facts are cached in files or by a cache plugin."""

import os
from datetime import date
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from provision.runner.fact_cache import FactFiles, PluginCache


def test_facts_expire(tmp_path: Path) -> None:
    cache = FactFiles(tmp_path / "facts", prefix="our_", timeout=60)
    cache.write("a/b", {"ansible_system": "Linux"})
    assert cache.read("a/b") == {"ansible_system": "Linux"}
    (file,) = (tmp_path / "facts").iterdir()
    assert file.name == "our_a%2Fb"
    os.utime(file, (0, 0))
    assert cache.read("a/b") == {}
    assert FactFiles(tmp_path / "facts", prefix="our_", timeout=None).read("a/b")


def test_a_damaged_file_is_ignored(tmp_path: Path) -> None:
    (tmp_path / "a").write_text('{"ansible_system": "Li')
    assert FactFiles(tmp_path).read("a") == {}


def test_facts_that_cannot_be_saved_cause_a_warning(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    (tmp_path / "file").write_text("")
    FactFiles(tmp_path / "file").write("a", {})
    assert "cannot save the facts of a" in caplog.text


def test_a_cache_plugin_keeps_facts() -> None:
    stored: dict[str, Any] = {}
    plugin = SimpleNamespace(
        get=stored.__getitem__, set=stored.__setitem__, delete=stored.__delitem__
    )
    cache = PluginCache(plugin)
    assert cache.read("a") == {}
    cache.write("a", {"when": date(2026, 1, 2)})
    assert cache.read("a") == {"when": "2026-01-02"}
    cache.remove("a")
    cache.remove("a")
    assert cache.read("a") == {}


def test_cached_facts_cannot_name_types_of_ansible_core(tmp_path: Path) -> None:
    stored: dict[str, object] = {}
    plugin = SimpleNamespace(get=stored.get, set=stored.__setitem__)
    for cache in (FactFiles(tmp_path), PluginCache(plugin)):
        cache.write("host", {"local": [{"__ansible_type": "_AnsibleTaggedStr", "value": "text"}]})
        assert cache.read("host") == {"local": [{"value": "text"}]}
