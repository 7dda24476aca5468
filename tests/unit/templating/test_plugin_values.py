"""A plugin fails only for a value that it reads, and can treat a mapping as any other."""

import copy
import json
import pickle

import jmespath
import pytest
import yaml

from provision.errors import TemplateError
from provision.located import trust
from provision.templating import Templar
from provision.templating.plugin_values import Variables, for_plugin
from provision.templating.plugins import PLUGINS

FILTERS = """
class FilterModule:
    def filters(self):
        return {"pick": lambda data, key: data[key], "same": lambda data: data}
"""
RAW = {
    "service": {"port": trust("{{ 40 * 2 }}"), "bind": trust("{{ unknown.address }}")},
    "whole": {"port": trust("{{ 80 }}"), "user": trust("{{ omit }}"), "of": {"a": [1]}},
}


@pytest.fixture
def scope():
    return Templar().scope(RAW)


@pytest.fixture
def render(scope, tmp_path, monkeypatch):
    (tmp_path / "own.py").write_text(FILTERS)
    monkeypatch.setattr(PLUGINS, "_configured", {"filter": [tmp_path]})
    monkeypatch.setattr(PLUGINS, "_local", {})
    return lambda text: scope.templar.render(trust(f"{{{{ {text} }}}}"), scope)


@pytest.mark.parametrize(
    "text",
    [
        "service | pick('port')",
        "(service | same).port",
        "(vars | pick('service')).port",
        "service | pick('bind') | default(80)",
        "[service] | community.general.json_query('[0].port')",
    ],
)
def test_a_filter_renders_only_what_it_reads(render, text):
    assert render(text) == 80


@pytest.mark.parametrize("text", ["service | pick('bind')", "service | same"])
def test_an_undefined_value_that_is_used_fails(render, text):
    with pytest.raises(TemplateError, match="unknown"):
        render(text)


def test_a_lookup_renders_only_what_it_reads(scope):
    assert Variables(scope)["service"]["port"] == 80
    assert type(Variables(scope)["whole"]) is dict


@pytest.mark.parametrize(
    "through",
    [
        copy.deepcopy,
        lambda data: pickle.loads(pickle.dumps(data)),
        lambda data: json.loads(json.dumps(data)),
        lambda data: yaml.safe_load(yaml.dump(data)),
        lambda data: yaml.safe_load(yaml.safe_dump(data)),
        lambda data: dict(data.items()),
        lambda data: jmespath.search("merge(@)", data.copy()),
    ],
)
def test_libraries_take_the_mapping_for_a_dictionary(scope, through):
    assert through(for_plugin(scope.lookup("whole"))) == {"port": 80, "of": {"a": [1]}}


def test_jmespath_knows_the_type(scope):
    assert jmespath.search("keys(@)", for_plugin(scope.lookup("service"))) == ["port", "bind"]


def test_a_change_stays_with_the_plugin(scope):
    data = for_plugin(scope.lookup("whole"))
    data["of"]["a"].append(2)
    del data["port"]
    assert data == {"of": {"a": [1, 2]}}
    assert scope["whole"] == {"port": 80, "of": {"a": [1]}}
