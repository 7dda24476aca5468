"""The folder and the environment variables of a request."""

import os
from collections.abc import Iterator, Mapping
from contextlib import chdir, contextmanager, nullcontext
from dataclasses import dataclass, field, replace
from pathlib import Path


@dataclass(frozen=True, slots=True)
class Environment:
    """How a request's environment differs from that of this process.

    Parameters:
        folder: the base of relative paths; None for the current folder.
        variables: added to those of the process.
    """

    folder: Path | None = None
    variables: Mapping[str, str] = field(default_factory=dict)

    @property
    def complete(self) -> dict[str, str]:
        """Return all variables."""
        return {**os.environ, **self.variables}

    def adding(self, variables: Mapping[str, str]) -> Environment:
        return replace(self, variables={**self.variables, **variables})

    @contextmanager
    def exported(self) -> Iterator[None]:
        """Apply it to the process during a block, for the user's plugins, tests and programs."""
        previous = {name: os.environ[name] for name in self.variables if name in os.environ}
        os.environ.update(self.variables)
        try:
            with chdir(self.folder) if self.folder else nullcontext():
                yield
        finally:
            for name in self.variables:
                os.environ.pop(name, None)
            os.environ.update(previous)
