"""The shortcuts leave ansible-core alone where its private names have changed."""

import inspect
import sys
from collections import OrderedDict
from types import SimpleNamespace

import pytest

from provision.agent.foreign_start import shorten_stack_walks
from provision.templating import ansible_shortcuts

STACK = "ansible.module_utils._internal._stack"
FINDER = "ansible.utils.collection_loader._collection_finder"


@pytest.mark.parametrize("names", [None, {}, {"_inspect": "something else"}])
def test_missing_modules_and_names_are_left_alone(monkeypatch, names) -> None:
    module = None if names is None else SimpleNamespace(**names)
    monkeypatch.setitem(sys.modules, STACK, module)
    monkeypatch.setitem(sys.modules, FINDER, module)
    shorten_stack_walks()
    ansible_shortcuts.cache_metadata("9.0")
    assert getattr(module, "__dict__", None) == names


def test_other_calls_and_results_pass_through(monkeypatch) -> None:
    def parse(*args, **kwargs):
        return OrderedDict(args=args, kwargs=kwargs)

    module = SimpleNamespace(_meta_yml_to_dict=parse, _inspect=inspect)
    monkeypatch.setitem(sys.modules, STACK, module)
    monkeypatch.setitem(sys.modules, FINDER, module)
    shorten_stack_walks()
    ansible_shortcuts.cache_metadata("9.0")
    assert module._meta_yml_to_dict(b"a", "id") == parse(b"a", "id")
    assert module._meta_yml_to_dict(path="a") == parse(path="a")
    assert module._inspect.currentframe is inspect.currentframe
    assert module._inspect.stack(1)[0].code_context
    assert module._inspect.stack()[0][:4] == inspect.stack()[0][:4]
