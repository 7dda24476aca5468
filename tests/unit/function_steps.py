"""Make steps from functions, to test the executor with any properties and effects."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from provision.cluster.model.changes import Effect
from provision.cluster.steps.step import Reach, Step


@dataclass(frozen=True)
class FunctionStep(Step[Any]):
    description: str
    function: Callable[[], Any]
    planned: Sequence[Effect] = ()
    find_effects: Callable[[], Sequence[Effect]] = tuple
    reach: Reach = Reach.NODES
    disturbs: bool = True
    repairs: bool = False

    def describe(self) -> str:
        return self.description

    def effects(self) -> Sequence[Effect]:
        return self.planned

    def look_again(self, context: Any, /) -> Sequence[Effect]:
        return self.find_effects()

    def run(self, context: Any = None, /) -> Any:
        return self.function()
