"""The arguments of a lookup, and the search for its files."""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NamedTuple
lazy import logging

from provision.errors import DataError, TemplateError, did_you_mean
from provision.templating.filters.basics import to_bool
from provision.templating.filters.lists import flatten
from provision.templating.lazy import finalize
from provision.templating.reads import note_secret
from provision.templating.scope import Scope
lazy from provision.inventory.variable_files import is_encrypted_file, read_text


class Request(NamedTuple):
    """One call of a lookup."""

    name: str
    terms: list[Any]
    options: dict[str, Any]
    scope: Scope

    def items(self) -> list[Any]:
        """Return the terms as one list, with lists among them flattened by one level."""
        return flatten(self.terms, levels=1, skip_nulls=False)

    def texts(self) -> list[str]:
        """Return the terms as a flat list of strings."""
        return [str(finalize(term)) for term in flatten(self.terms)]

    def take(self, **defaults: Any) -> dict[str, Any]:
        """Return the options with their defaults. Ignore unknown options with a warning."""
        for name in self.options.keys() - defaults.keys():
            suggestion = did_you_mean(name, defaults)
            logging.getLogger("provision.lookup").warning(
                "the lookup '%s' has no option '%s'%s",
                self.name,
                name,
                f": {suggestion}" if suggestion else "",
            )
        options = {name: finalize(value) for name, value in self.options.items()}
        return {
            name: to_bool(options[name])
            if isinstance(default, bool) and name in options
            else options.get(name, default)
            for name, default in defaults.items()
        }

    def places(self, name: str, folder: str) -> Iterator[Path]:
        """Yield the possible locations of a relative file name, nearest first."""
        path = Path(name).expanduser()
        if path.is_absolute():
            yield path
            return
        for base in self.scope.search or (Path.cwd(),):
            yield base / folder / path
            yield base / path

    def find(self, name: str, folder: str = "files") -> Path:
        """Return the path of a file on the search path. Raises TemplateError if there is none."""
        for path in self.places(name, folder):
            if path.exists():
                return path
        folders = ", ".join(str(base) for base in self.scope.search)
        raise TemplateError(
            f"Unable to access the file '{name}': No such file or directory",
            hint=f"create it, or correct its name; searched {folders}" if folders else None,
        )

    def read(self, path: Path, encoding: str = "utf-8") -> str:
        """Return the text of a file, decrypted if necessary. Raises TemplateError."""
        if self.scope.templar.vault is not None and is_encrypted_file(path):
            note_secret()
        try:
            return read_text(path, self.scope.templar.vault, encoding)
        except DataError as error:
            raise TemplateError(error.message, at=error.at, hint=error.hint) from None


Lookup = Callable[[Request], list[Any]]
