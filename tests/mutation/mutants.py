"""Find the possible mistakes in a source file.

cosmic-ray's operators change conditions and comparisons. It has none that disables a single branch,
call or filter, which is how a safeguard usually gets lost, so these are added here.
"""

import ast
import re

import parso
from cosmic_ray.ast import ast_nodes
from cosmic_ray.operators.provider import OperatorProvider

from tests.mutation.probes import statements
from tests.mutation.records import Mutant

_OPERATORS = {
    "ReplaceAndWithOr": "or",
    "ReplaceOrWithAnd": "and",
    "ReplaceComparisonOperator_Eq_NotEq": "!=",
    "ReplaceComparisonOperator_NotEq_Eq": "==",
    "ReplaceComparisonOperator_Gt_LtE": "<=",
    "ReplaceComparisonOperator_GtE_Lt": "<",
    "ReplaceComparisonOperator_Lt_GtE": ">=",
    "ReplaceComparisonOperator_LtE_Gt": ">",
}
_MESSAGE = re.compile(r"[\w.]*(progress|warn\w*|say|Error|Failed)\(|f['\"]")


def mutants(file, source):
    """Return the mutants of a file, except those in the text of messages."""
    tree, lines = ast.parse(source), source.splitlines(keepends=True)
    places = statements(file, tree)

    def span(node):  # ast counts bytes, and parso counts characters.
        ends = (node.lineno, node.col_offset), (node.end_lineno, node.end_col_offset)
        return [(row, len(lines[row - 1].encode()[:column].decode())) for row, column in ends]

    def offset(row, column):
        return sum(map(len, lines[: row - 1])) + column

    messages = [span(node) for node in ast.walk(tree) if _is_message(node)]
    spans = [(*span(node), node) for node in places]
    edits = [(*span(node), *rest) for node, *rest in _omissions(tree)]
    result = []
    for start, end, template, branch in [*edits, *_replacements(source)]:
        if any(first <= start < last for first, last in messages):
            continue
        around = [node for first, last, node in spans if first <= start < last]
        statement = branch or max(around, key=span, default=None)
        text = template.format(source[offset(*start) : offset(*end)])
        place = places.get(statement, ("", 0))
        result.append(Mutant(file, start[0], offset(*start), offset(*end), text, *place))
    return sorted(result)


def _omissions(tree):
    """Yield an expression, a template that disables it, and the branch that then does not run."""
    for node in ast.walk(tree):
        if isinstance(node, ast.If):
            yield node.test, "({}) and False", node.body[0]
        elif isinstance(node, ast.Expr) and isinstance(node.value, ast.Call):
            yield node, "False and {}", None
        elif isinstance(node, ast.comprehension):
            yield from ((test, "({}) or True", None) for test in node.ifs)


def _replacements(source):
    operators = [(OperatorProvider()[name](), text) for name, text in _OPERATORS.items()]
    for node in ast_nodes(parso.parse(source)):
        for operator, text in operators:
            yield from ((*span, text, None) for span in operator.mutation_positions(node))


def _is_message(node):
    if isinstance(node, ast.If | ast.For):
        return all(map(_is_message, node.body + node.orelse))
    is_expression = isinstance(node, ast.Expr | ast.Call | ast.JoinedStr)
    return is_expression and _MESSAGE.match(ast.unparse(node))
