"""Collect the mistakes of a stack, so that one run reports all of them."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field

from provision.errors import DataError


@dataclass(eq=False)
class SeveralMistakes(DataError):
    """The first mistake, with the others."""

    others: Sequence[DataError] = field(default=(), kw_only=True)

    def render(self, *, ansible_layout: bool = False) -> str:
        errors = (self, *self.others)
        return "\n\nerror: ".join(
            DataError.render(e, ansible_layout=ansible_layout) for e in errors
        )


class Mistakes:
    """A list of errors. With ``stops``, the first one is raised at once instead."""

    def __init__(self, *, stops: bool = False) -> None:
        self._stops = stops
        self._errors: list[tuple[str, DataError]] = []

    @contextmanager
    def collect(self, service: str = "") -> Iterator[None]:
        """Record the block's error, and continue after the block."""
        try:
            yield
        except DataError as error:
            if self._stops:
                raise
            for part in (error, *getattr(error, "others", ())):
                self._errors.append((service, part))

    def forget(self, service: str) -> None:
        """Drop the errors of a service, secret or config that is not deployed."""
        self._errors = [entry for entry in self._errors if entry[0] != service]

    def raise_all(self) -> None:
        if self._errors:
            first, *others = {error.message: error for _, error in self._errors}.values()
            raise SeveralMistakes(first.message, at=first.at, hint=first.hint, others=others)
