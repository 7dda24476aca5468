"""Every built-in check has a fault that makes it fail on real nodes."""

import importlib
import pkgutil
from pathlib import Path

from provision.verify import checks, suite
from provision.verify.checks.base import Check
from tests.integration.faults import matrix


def members(package):
    for entry in pkgutil.iter_modules(package.__path__):
        module = importlib.import_module(f"{package.__name__}.{entry.name}")
        yield from ((entry.name, name, value) for name, value in vars(module).items())


def test_the_matrix_triggers_every_check_of_status_and_verify():
    names = {
        c.name for file, _, c in members(checks) if isinstance(c, Check) and file != "monitoring"
    }
    names |= {
        f"{file[5:]}.{name[5:].replace('_', ' ')}"
        for file, name, _ in members(suite)
        if name.startswith("test_") and name != "test_cluster"
    }
    cases = [*matrix.ONE_MANAGER.values(), *matrix.THREE_MANAGERS.values()]
    assert names.difference(*(case.triggers for case in cases)) == set(matrix.ELSEWHERE)
    assert all((Path(__file__).parents[2] / file).exists() for file in matrix.ELSEWHERE.values())
