"""Variables in order of precedence, without copying them."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from provision.inventory.model import merge_variables


class Layers(Mapping[str, Any]):
    """A combined view of several mappings. The first one that contains a name provides its value.

    Later changes to the mappings are visible.

    Parameters:
        merges: Merge dictionaries of the same name. Otherwise one in a higher layer replaces those
            below it.
    """

    __slots__ = ("layers", "merges")

    def __init__(self, *layers: Mapping[str, Any], merges: bool = False) -> None:
        self.layers = layers
        self.merges = merges

    def __getitem__(self, key: str) -> Any:
        for number, layer in enumerate(self.layers, 1):
            if key in layer:
                value = layer[key]
                if self.merges and isinstance(value, dict):
                    return self._merged(key, value, self.layers[number:])
                return value
        raise KeyError(key)

    def _merged(self, key: str, value: Any, below: Sequence[Mapping[str, Any]]) -> Any:
        for layer in below:
            if key in layer:
                lower = layer[key]
                if not isinstance(lower, dict):
                    break
                value = merge_variables(lower, value)
        return value

    def __contains__(self, key: object) -> bool:
        for layer in self.layers:  # noqa: SIM110  any() takes twice as long
            if key in layer:
                return True
        return False

    def among(self, names: frozenset[str]) -> dict[str, Any]:
        """Return the variables with these names, skipping those that are not defined."""
        variables: dict[str, Any] = {}
        for layer in reversed(self.layers):
            for name in layer.keys() & names:
                variables[name] = layer[name]
        return variables

    def __iter__(self) -> Iterator[str]:
        names: dict[str, None] = {}
        for layer in self.layers:
            names.update(dict.fromkeys(layer))
        return iter(names)

    def __len__(self) -> int:
        return sum(1 for _ in self)
