"""Spare ansible-core two slow steps when it loads plugins.

Both shortcuts replace private names. If a release lacks the name, ansible-core stays as it is.
tests/compat/test_shortcuts.py notices that.
"""

import inspect
import marshal
import sys
from collections.abc import Callable
from importlib import import_module
from types import FrameType
from typing import Any

from provision.templating import disk_cache


def shorten_stack_walks() -> None:
    """Keep ansible-core from reading the source of every frame to find who deprecates something."""
    stack = _private_module("ansible.module_utils._internal._stack")
    if getattr(stack, "_inspect", None) is inspect:
        stack._inspect = _InspectWithoutSources()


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


class _InspectWithoutSources:
    """The module ``inspect``, with a ``stack`` that looks up no source lines."""

    def __getattr__(self, name: str) -> Any:
        return getattr(inspect, name)

    @staticmethod
    def stack(context: int = 0) -> list[inspect.FrameInfo]:
        frame: FrameType | None = sys._getframe(1)
        if context:
            return inspect.getouterframes(frame, context)
        frames = []
        while frame is not None:
            file, function = frame.f_code.co_filename, frame.f_code.co_name
            frames.append(inspect.FrameInfo(frame, file, frame.f_lineno, function, None, None))
            frame = frame.f_back
        return frames


def _private_module(name: str) -> Any:
    try:
        return import_module(name)
    except ImportError:
        return None
