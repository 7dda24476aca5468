"""Spare ansible-core slow steps when it loads and runs plugins.

The shortcuts replace private names. If a release lacks the name, ansible-core stays as it is.
tests/compat/test_shortcuts.py notices that.
"""

import contextlib
import marshal
from collections.abc import Callable
from importlib import import_module
from typing import Any

from provision.templating import disk_cache


def cache_metadata(version: str) -> None:
    """Keep the parsed ``meta/runtime.yml`` of collections, and ansible-core's own, on the disk.

    Parameters:
        version: the version of ansible-core.
    """
    finder = _private_module("ansible.utils.collection_loader._collection_finder")
    parse: Callable[..., Any] | None = getattr(finder, "_meta_yml_to_dict", None)
    if parse is None:
        return

    def cached_parse(*args: Any, **kwargs: Any) -> Any:
        is_known_call = len(args) == 2 and isinstance(args[0], bytes) and not kwargs
        if not is_known_call:
            return parse(*args, **kwargs)
        try:
            # The entry is serialized, because ansible-core changes what it receives.
            data = disk_cache.cached_by_content(
                f"metadata for {version}", args[0], lambda: marshal.dumps(parse(*args))
            )
        except ValueError:  # The result has other types than those that marshal knows.
            return parse(*args)
        return marshal.loads(data)  # nosec B302 # only the user can write the cache

    finder._meta_yml_to_dict = cached_parse


def evaluate_in_template(files: Any, function: Callable[[], Any]) -> Any:
    """Return a function's result as that of an expression. Some lookups work only within one."""
    templating: Any = import_module("ansible.template")
    templar = templating.Templar(files, {"run": function})
    with contextlib.suppress(AttributeError):
        templar._engine._compile_expression = lambda *_: lambda variables: function()
    return templar.evaluate_expression(templating.trust_as_template("run()"))


def _private_module(name: str) -> Any:
    try:
        return import_module(name)
    except ImportError:
        return None
