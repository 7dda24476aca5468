"""Get the Python code of a template from the disk cache, or from Jinja's compiler."""

from collections.abc import Callable, Mapping
from types import CodeType
from typing import Any

from jinja2 import Environment, nodes

from provision.errors import TemplateError
from provision.templating import disk_cache
from provision.templating.header import OPTIONS

_Use = tuple[str, str, str | None]
"""The kind and name of a filter or test, and the way in which the code calls it."""
_Entry = tuple[CodeType, tuple[_Use, ...] | None]
"""Code and the functions that it uses. None means that the code is good for one use only."""


def code_of(
    environment: Environment,
    kind: str,
    text: str,
    file: str | None,
    parse: Callable[[], nodes.Template],
    name: str | None = None,
) -> CodeType:
    """Return the code of a template. Raises TemplateSyntaxError.

    Parameters:
        kind: tells apart the ways in which ``parse`` can read the same text.
        file: the file in which the text is written.
        name: the name under which another template includes the file.
    """
    filename = None if name is None else file

    def compile_text() -> _Entry:
        tree = parse()
        code = environment.compile(tree, name, filename)
        used_nodes = list(tree.find_all((nodes.Filter, nodes.Test, nodes.EvalContextModifier)))
        # Jinja evaluates the argument of {% autoescape %} while it compiles.
        if any(isinstance(node, nodes.EvalContextModifier) for node in used_nodes):
            return code, None
        functions = dict.fromkeys(map(_function_of, used_nodes))
        return code, tuple(_use(environment, *function) for function in functions)

    def is_reusable(entry: _Entry) -> bool:
        _, uses = entry
        if uses is None:
            return False
        try:
            return all(_use(environment, *use[:2]) == use for use in uses)
        except TemplateError:  # The compiler reports it.
            return False

    purpose = repr((kind, name, filename, *_settings(environment)))
    code, _ = disk_cache.cached(purpose, text, file, compile_text, is_reusable)
    return code


def _settings(environment: Environment) -> tuple[Any, ...]:
    options = (getattr(environment, option) for option in OPTIONS)
    finalize = getattr(environment.finalize, "__name__", None)
    return type(environment).__name__, finalize, *options


def _function_of(node: Any) -> tuple[str, str]:
    return "filter" if isinstance(node, nodes.Filter) else "test", node.name


def _use(environment: Environment, kind: str, name: str) -> _Use:
    """Return what compiled code knows of a function: whether it exists, and its first argument.

    The code looks up the function itself when it runs, so a plugin can change in any other way.
    """
    functions: Mapping[str, Any] = environment.filters if kind == "filter" else environment.tests
    function = functions.get(name)
    if function is None:
        return kind, name, None
    return kind, name, str(getattr(function, "jinja_pass_arg", ""))
