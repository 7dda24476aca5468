"""Run modules on a real node, through sessions as the runner does."""

import importlib
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from provision.transport.pool import SessionPool
from provision.transport.session import Request
from tests.differential.machine import Machine, node_machine

Call = Callable[..., dict[str, Any]]


@pytest.fixture(scope="session")
def call(node: Any) -> Iterator[Call]:
    """Provide a function that runs a module and returns its result, even if the module failed.

    Its signature is ``call(module, check=False, diff=False, blob=b"", **args)``.
    """
    with SessionPool() as sessions:

        def call(
            module: str, /, check: bool = False, diff: bool = False, blob: bytes = b"", **args: Any
        ) -> dict[str, Any]:
            spec = importlib.import_module(f"provision.agent.modules.{module}").SPEC
            request = Request(module, spec.validate(args), check, diff, timeout=240.0, blob=blob)
            return sessions.get(node.target).call(request).result

        yield call


@pytest.fixture(scope="session")
def machine(node: Any) -> Iterator[Machine]:
    """Provide provision's modules and the reference's on the node."""
    with node_machine(node) as machine:
        yield machine
