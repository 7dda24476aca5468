"""Catch what ends pytest early: ``sys.exit``, ``pytest.exit``, and broken hooks or plugins."""

import sys
import traceback
from collections.abc import Collection, Generator
from pathlib import Path
from typing import Any

import pytest


def forget_modules(files: Collection[str]) -> None:
    """Make the next import of these files execute them again."""
    if not files:  # Reading a module's attributes would finish its lazy import.
        return
    for name, module in list(sys.modules.items()):
        if getattr(module, "__dict__", {}).get("__file__") in files:
            del sys.modules[name]


class Stops:
    """A pytest plugin that keeps users' code from choosing the exit code or hiding its reason.

    Attributes:
        error: the first exception that ended the run, except for Ctrl-C.
    """

    def __init__(self) -> None:
        self.error: BaseException | None = None

    def note(self, error: BaseException) -> None:
        """Remember an exception that ends the run."""
        self.error = self.error or error
        forget_modules(_conftests(error))

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_load_initial_conftests(self) -> Generator[None, Any, Any]:
        """Leave a broken or skipped conftest.py to the collection, which reports it."""
        try:
            return (yield)
        except pytest.skip.Exception as error:
            forget_modules(_conftests(error))
        except (Exception, SystemExit, pytest.fail.Exception) as error:  # noqa: BLE001
            if type(error).__name__ == "ConftestImportFailure":  # pytest does not export it.
                # Otherwise, the next import would succeed with the half-executed module.
                forget_modules({str(getattr(error, "path", ""))})
            else:
                self.note(error)
        return []

    @pytest.hookimpl(wrapper=True)
    def pytest_collection(self) -> Generator[None, Any, Any]:
        if self.error:
            raise RuntimeError("a conftest.py cannot be loaded") from self.error
        return (yield from self._without_exit())

    @pytest.hookimpl(wrapper=True)
    def pytest_runtestloop(self) -> Generator[None, Any, Any]:
        return (yield from self._without_exit())

    def _without_exit(self) -> Generator[None, Any, Any]:
        """Turn an exit into an error, which the JUnit report shows, too."""
        try:
            return (yield)
        except (SystemExit, pytest.exit.Exception) as error:
            self.note(error)
            raise RuntimeError("the tests stopped early") from error

    def pytest_internalerror(self, excinfo: pytest.ExceptionInfo[BaseException]) -> bool:
        self.note(excinfo.value)
        return True  # pytest then does not print its traceback.

    def pytest_keyboard_interrupt(self, excinfo: pytest.ExceptionInfo[BaseException]) -> None:
        if isinstance(excinfo.value, pytest.exit.Exception):
            self.note(excinfo.value)


def _conftests(error: BaseException) -> set[str]:
    files = {frame.filename for frame in traceback.extract_tb(error.__traceback__)}
    return {file for file in files if Path(file).name == "conftest.py"}
