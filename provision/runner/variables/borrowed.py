"""The facts and results of a host without a machine; see ``stand_ins``."""

from collections.abc import Callable, Iterator, Mapping
from typing import Any

from provision.runner.stand_ins import StandIns
from provision.runner.variables.collected import CollectedVariables


class Borrowed(Mapping[str, Any]):
    """What a host would have collected. Without a model, it gets only the facts of any host."""

    def __init__(
        self, host: str, stand_ins: StandIns, collected: Callable[[str], CollectedVariables]
    ) -> None:
        self._host, self._stand_ins = host, stand_ins
        model = stand_ins.model_of(host)
        others = (name for name in stand_ins.present if collected(name).has_gathered)
        self._model = model or next(others, host)
        own = collected(self._model)
        self._facts = own.facts
        self._layers = (own.assigned, own.included, own.injected) if model else (own.injected,)

    def __contains__(self, name: object) -> bool:
        self._stand_ins.note_read(self._host, str(name))
        return any(name in layer for layer in self._layers)

    def __getitem__(self, name: str) -> Any:
        for layer in self._layers:
            if name in layer:
                address = (self._facts.get("default_ipv4") or {}).get("address", "")
                return self._stand_ins.translated(layer[name], self._host, self._model, address)
        raise KeyError(name)

    def __iter__(self) -> Iterator[str]:
        return iter({name: None for layer in self._layers for name in layer})

    def __len__(self) -> int:
        return sum(1 for _ in self)
