"""Compile templates and expressions. Other modules only compile the files that these include.

Only trusted text (``provision.located``) is compiled. Text from a node, and text that a template
or Python computed, is refused here for every action and keyword.
"""

import re
from collections.abc import Callable, Sequence
from typing import Any

from jinja2 import Environment, nodes
from jinja2.exceptions import TemplateSyntaxError
from jinja2.parser import Parser
from jinja2.utils import missing
from jinja2.visitor import NodeTransformer

from provision.errors import Location, TemplateError
from provision.located import is_trusted
from provision.templating.bytecode import code_of
from provision.templating.disk_cache import file_of
from provision.templating.environment import (
    ScopeTemplate,
    native_environment,
    native_file_environment,
)
from provision.templating.failures import quote_shortened
from provision.templating.header import split_value_header
from provision.templating.names import Part, plain_parts
from provision.templating.once import once
from provision.templating.scope import Scope
from provision.templating.values import has_markers

_LOOKUP_CALL = re.compile(r"\b(lookup|query|q)\s*\(")

Evaluate = Callable[[Scope], Any]
"""Evaluates a template or an expression in a scope."""


def compile_value(text: str, at: Location | None = None) -> Evaluate:
    """Compile a template of a playbook or an inventory.

    Parameters:
        at: the location for errors.

    Raises:
        TemplateError: the text is not trusted.
        TemplateSyntaxError: the text is not a valid template.
    """
    _refuse_untrusted(text, at)
    parts = plain_parts(str(text))
    if parts is not None:
        return lambda scope: _join(parts, scope)
    return _compile_value(text).evaluate


def compile_condition(text: str, at: Location | None = None) -> Evaluate:
    """Compile an expression without braces. Raises the same errors as ``compile_value``.

    As in Ansible, backslashes in string literals are escapes here, but not in ``compile_value``.
    """
    _refuse_untrusted(text, at)
    return _compile_expression(text).evaluate


def compile_file(text: str, body: str, environment: Environment) -> Evaluate:
    """Compile a template file. Raises the same errors as ``compile_value``.

    Parameters:
        text: the whole content of the file.
        body: the content without its header.
    """
    _refuse_untrusted(text, None)
    return _compile_file(environment, str(body), file_of(text)).evaluate


def is_expression(text: str) -> bool:
    """Return whether text parses as an expression."""
    try:
        _compile_expression(text)
    except TemplateSyntaxError:
        return False
    return True


def _refuse_untrusted(text: str, at: Location | None) -> None:
    if is_trusted(text):
        return
    raise TemplateError(
        f"refused to evaluate the untrusted template or expression {quote_shortened(text)}: it "
        "comes from a node or was computed instead of written in a file",
        at=at,
        hint="write the expression itself, without braces around variables: x == 5, not "
        "{{ x }} == 5; for text such as 'yes' write x | bool",
    )


def _join(parts: Sequence[Part], scope: Scope) -> Any:
    # Like Jinja, read each variable once, so that a random one has one value per template.
    variables: dict[str, Any] = {}
    return native_environment().concat(
        [part if isinstance(part, str) else _follow(part, scope, variables) for part in parts]
    )


def _follow(path: Sequence[str], scope: Scope, variables: dict[str, Any]) -> Any:
    """Return the value of ``{{ a.b.c }}`` without compiling it."""
    environment = native_environment()
    name, *attributes = path
    if name not in variables:
        variables[name] = scope.lookup(name)
    value = variables[name]
    if value is missing:
        value = environment.globals.get(name, missing)
    if value is missing:
        value = environment.undefined(name=name)
    for attribute in attributes:
        value = environment.getattr(value, attribute)
    return value


# These functions cache by text, trusted or not. Only the functions above, which check that the
# text is trusted, may call them.


@once(8192)
def _compile_value(written: str) -> ScopeTemplate:
    text, options = split_value_header(str(written))
    environment = native_file_environment(options) if options else native_environment()
    file = file_of(written)
    return _template(
        environment, "value", text, file, lambda: _parse(environment, environment.verbatim(text))
    )


@once(8192)
def _compile_expression(written: str) -> ScopeTemplate:
    environment, text, file = native_environment(), str(written), file_of(written)
    return _template(
        environment, "expression", text, file, lambda: _parse_expression(environment, text)
    )


@once(1024)
def _compile_file(environment: Environment, text: str, file: str | None) -> ScopeTemplate:
    return _template(environment, "file", text, file, lambda: _parse(environment, text))


def _template(
    environment: Environment,
    kind: str,
    text: str,
    file: str | None,
    parse: Callable[[], nodes.Template],
) -> ScopeTemplate:
    code = code_of(environment, kind, text, file, parse)
    template = ScopeTemplate.from_code(environment, code, environment.make_globals(None))
    assert isinstance(template, ScopeTemplate)
    return template


def _parse(environment: Environment, source: str) -> nodes.Template:
    tree = environment.parse(source)
    if "{{" in source and _LOOKUP_CALL.search(source):
        _LookupTexts(environment).visit(tree)
    return tree


def _parse_expression(environment: Environment, text: str) -> nodes.Template:
    parser = Parser(environment, text, state="variable")
    expression = parser.parse_expression()
    if not parser.stream.eos:
        parser.fail(f"unexpected {parser.stream.current.value!r}", parser.stream.current.lineno)
    tree = nodes.Template([nodes.Output([expression], lineno=1)], lineno=1)
    tree.set_environment(environment)
    _Embedded(environment).visit(tree)
    return tree


class _LookupTexts(NodeTransformer):
    """Replace templates within the arguments of a lookup by their expressions.

    ``lookup('pipe', 'ls {{ folder }}')`` means ``lookup('pipe', 'ls ' ~ folder)``, as in Ansible.
    """

    def __init__(self, environment: Environment) -> None:
        self.environment = environment

    def visit_Call(self, node: nodes.Call) -> nodes.Node:  # noqa: N802 - the name that Jinja calls
        if isinstance(node.node, nodes.Name) and node.node.name in ("lookup", "query", "q"):
            name = node.args[:1]  # Ansible does not render the lookup's name.
            _Embedded(self.environment).generic_visit(node)
            node.args[:1] = name
            return node
        return self.generic_visit(node)


class _Embedded(NodeTransformer):
    """Replace text constants that are templates by their expressions: ``x == '{{ y }}'``."""

    def __init__(self, environment: Environment) -> None:
        self.environment = environment

    def visit_Const(self, node: nodes.Const) -> nodes.Expr:  # noqa: N802 - the name that Jinja calls
        if not isinstance(node.value, str) or not has_markers(node.value):
            return node
        body = self.environment.parse(node.value).body
        if len(body) != 1 or not isinstance(body[0], nodes.Output):
            raise TemplateSyntaxError(
                "a condition can contain {{ }}, but no other template syntax", node.lineno
            )
        parts = [
            nodes.Const(part.data, lineno=node.lineno)
            if isinstance(part, nodes.TemplateData)
            else part
            for part in body[0].nodes
        ]
        return parts[0] if len(parts) == 1 else nodes.Concat(parts, lineno=node.lineno)
