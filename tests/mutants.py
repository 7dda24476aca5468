"""A pytest plugin that plants one mistake at a time, and lists those that no test notices.

    pytest -p tests.mutants --mutate SOURCE [--mutate SOURCE]... TESTS

It uses cosmic-ray's operators for conditions and comparisons, and also disables single branches
and calls. Each mistake runs in a fork, against the tests that reach its line. cosmic-ray's own
runner would start Python and all tests each time.

Do not run it as root: it breaks code that deletes.
"""

from __future__ import annotations

import ast
import gc
import os
import re
import signal
import sys
import threading
from collections import Counter, defaultdict
from pathlib import Path
from types import CodeType, FunctionType

import parso
import pytest
from _pytest.runner import runtestprotocol
from cosmic_ray.ast import ast_nodes
from cosmic_ray.operators.provider import OperatorProvider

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
_TIMEOUT, _CPU_TIMEOUT = 90, 5


def pytest_addoption(parser):
    parser.addoption("--mutate", action="append", type=Path, help="a source file")
    parser.addoption("--share", default="1/1", help="with 2/3, plant the second of every three")
    parser.addoption("--tries", type=int, help="the most tests per mistake")


def _is_message(node):
    if isinstance(node, ast.If | ast.For):
        return all(map(_is_message, node.body + node.orelse))
    return isinstance(node, ast.Expr | ast.Call | ast.JoinedStr) and _MESSAGE.match(
        ast.unparse(node)
    )


def _span(node):
    return (node.lineno, node.col_offset), (node.end_lineno, node.end_col_offset)


def mistakes(source):
    """Return the start, end and replacement of each mistake, and the line that it affects."""
    nodes, edits = list(ast.walk(ast.parse(source))), []
    for node in nodes:
        if isinstance(node, ast.If):
            edits.append(
                (*_span(node.test), f"({ast.unparse(node.test)}) and False", node.body[0].lineno)
            )
        elif isinstance(node, ast.Expr) and isinstance(node.value, ast.Call):
            edits.append((*_span(node), "pass", node.lineno))
        elif isinstance(node, ast.comprehension):
            edits += [(*_span(t), f"({ast.unparse(t)}) or True", t.lineno) for t in node.ifs]
    operators = [(OperatorProvider()[name](), text) for name, text in _OPERATORS.items()]
    for node in ast_nodes(parso.parse(source)):
        for operator, text in operators:
            edits += [(a, b, text, a[0]) for a, b in operator.mutation_positions(node)]
    messages = [_span(node) for node in nodes if _is_message(node)]
    return sorted(edit for edit in edits if not any(a <= edit[0] < b for a, b in messages))


def _plant(file, source, functions):
    """Give the functions of a loaded module the code of another source."""
    codes = [compile(source, file, "exec")]
    for code in codes:  # The list grows.
        codes += [inner for inner in code.co_consts if isinstance(inner, CodeType)]
        for function in functions[file, code.co_qualname] if "<" not in code.co_qualname else ():
            function.__code__ = code


def _passes(item):
    return not any(report.failed for report in runtestprotocol(item, log=False))


def _first_failure(items, *mistake):
    """Return the first test that fails with a mistake, or None. A hang counts as a failure."""
    if not items:
        return None
    if not (child := os.fork()):
        number = 0
        try:
            _plant(*mistake)
            for number, item in enumerate(items, 1):  # noqa: B007
                signal.alarm(_TIMEOUT)
                signal.setitimer(signal.ITIMER_PROF, _CPU_TIMEOUT)
                if not _passes(item):
                    break
            else:
                number = 0
        finally:
            os._exit(min(number, 255))
    code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    return items[max(code, 1) - 1] if code else None


def _coverage(items, files):
    """Return the tests that reach each line of each file."""
    reaching = {file: defaultdict(dict) for file in files}

    def trace(frame, event, argument):
        if frame.f_code.co_filename not in reaching:
            return None
        reaching[frame.f_code.co_filename][frame.f_lineno][item] = True
        return trace

    threading.settrace(trace)
    sys.settrace(trace)
    for item in items:
        if not _passes(item):
            pytest.exit(f"{item.nodeid} fails without a mistake")
    sys.settrace(None)
    threading.settrace(None)
    return reaching


def _report(file, reaching, functions, options):
    """Yield a line for each mistake in a file that survives, and the totals."""
    lines, name = Path(file).read_text().splitlines(keepends=True), os.path.relpath(file)
    share, shares = map(int, options.share.split("/"))
    edits, survivors, killer = mistakes("".join(lines))[share - 1 :: shares], 0, None
    weights = Counter()  # Tests that reach a file's rare lines are about that file.
    for items in reaching.values():
        weights.update(dict.fromkeys(items, 1 / len(items)))
    for (first, left), (last, right), text, affected in edits:
        line = lines[first - 1][:left] + text + lines[last - 1][right:]
        source = "".join([*lines[: first - 1], line, *lines[last:]])
        items = sorted(reaching[affected], key=lambda item: (item is not killer, -weights[item]))
        tried = items[: options.tries]
        if not (killer := _first_failure(tried, file, source, functions)):
            survivors += 1
            shown = f"without {lines[first - 1].strip()}" if text == "pass" else line.strip()
            yield f"{name}:{first}: passes {len(tried)} of {len(items)} tests: {shown}"
    yield f"{name}: {len(edits) - survivors} killed, {survivors} survived"


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session):
    options, functions = session.config.option, defaultdict(list)
    options.tbstyle = "native"  # the fastest
    coverage = _coverage(session.items, [str(path.resolve()) for path in options.mutate])
    gc.unfreeze()
    for function in (entry for entry in gc.get_objects() if type(entry) is FunctionType):
        functions[function.__code__.co_filename, function.__code__.co_qualname].append(function)
    gc.freeze()
    for file, reaching in coverage.items():
        for line in _report(file, reaching, functions, options):
            print(line, flush=True)
    return True
