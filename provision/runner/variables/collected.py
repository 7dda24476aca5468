"""The variables that a run collects for a host: facts, include_vars, set_fact and register."""

from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from provision.agent.spec import Spec
from provision.playbook.foreign import ForeignSpec
from provision.runner.fact_cache import FactCache
from provision.runner.variables.reserved import is_reserved

_PREFIX = "ansible_"
_GATHERED_KEY = "_ansible_facts_gathered"
"""The name of ``has_gathered`` in the cache."""


class CollectedVariables:
    """The variables that a run has collected for a host, by precedence.

    Parameters:
        host: The host's name in the cache.
        cache: Provides the facts of earlier runs, and receives all changes.
        inject: Whether facts become variables. ``ansible_local`` always does.
        as_ansible: Give facts without the prefix the same precedence as the others.

    Attributes:
        assigned: Variables of set_fact and register.
        included: Variables of include_vars.
        facts: The dictionary ``ansible_facts``.
        injected: Facts as top-level variables, such as ``ansible_hostname``.
        unprefixed: The same for facts without the prefix. Unlike in Ansible they rank below all
            other variables, so that a node cannot replace a variable of an inventory or a role.
        guessed: The assigned variables whose values check mode cannot know.
        has_gathered: Whether a play has gathered the facts. Other modules return some facts, too.
    """

    __slots__ = (
        "_as_ansible", "_cache", "_host", "_inject", "_plain_names", "assigned", "facts", "guessed",
        "has_gathered", "included", "injected", "unprefixed",
    )  # fmt: skip

    def __init__(
        self,
        host: str = "",
        cache: FactCache | None = None,
        *,
        inject: bool = True,
        as_ansible: bool = False,
    ) -> None:
        self._inject = inject
        self._as_ansible = as_ansible
        self._plain_names: set[str] = set()
        self.facts: dict[str, Any] = {}
        self.injected = self._without_facts()
        self.unprefixed: dict[str, Any] = {}
        self.included: dict[str, Any] = {}
        self.assigned: dict[str, Any] = {}
        self.guessed: set[str] = set()
        self._host = host
        self._cache: FactCache | None = None
        self.has_gathered = False
        if cache is not None:
            facts = cache.read(host)
            self.has_gathered = facts.pop(_GATHERED_KEY, False) is True
            self.add_facts(facts)
            self._cache = cache

    def _without_facts(self) -> dict[str, Any]:
        """Return the variables that are defined even before facts are gathered."""
        if self._inject:
            return {"ansible_facts": self.facts}
        return {"ansible_facts": self.facts, "ansible_local": {}}

    def add_facts(self, facts: Mapping[str, Any]) -> list[str]:
        """Add facts as modules return them, with or without the prefix ``ansible_``.

        Returns:
            The names that are in ``ansible_facts`` only, because a node must not set variables with
            these names.
        """
        refused_names = []
        for name, value in facts.items():
            self.facts[name.removeprefix(_PREFIX) if name != "ansible_local" else name] = value
            if is_reserved(name):
                refused_names.append(name)
                continue
            is_plain = not name.startswith(_PREFIX)
            if is_plain:
                self._plain_names.add(name)
            if self._inject or name == "ansible_local":
                layer = self.unprefixed if is_plain and not self._as_ansible else self.injected
                layer[name] = value
        if self._cache is not None:
            self._cache.write(self._host, self._named_facts())
        return refused_names

    def _named_facts(self) -> dict[str, Any]:
        """Return all facts by the names that modules gave them."""
        unprefixed_names = {*self._plain_names, "ansible_local"}
        facts = {
            n if n in unprefixed_names else _PREFIX + n: value for n, value in self.facts.items()
        }
        return {**facts, _GATHERED_KEY: self.has_gathered}

    def clear_facts(self) -> None:
        """Forget all facts (``meta: clear_facts``)."""
        self.facts.clear()
        self.injected.clear()
        self.unprefixed.clear()
        self._plain_names.clear()
        self.injected.update(self._without_facts())
        self.has_gathered = False
        if self._cache is not None:
            self._cache.remove(self._host)


class VariableUpdate(NamedTuple):
    """Variables that a task's result sets on a host.

    While the task runs, only its own conditions and later items see them. The host gets them once
    the task has succeeded.

    Parameters:
        host: The host that gets them. With ``delegate_facts`` that is the delegate.
        action: The task's action, which determines the precedence.
        facts: The result's ``ansible_facts``.
        cacheable: ``set_fact`` sets them as facts too.
    """

    host: str
    action: str
    facts: Mapping[str, Any]
    cacheable: bool = False

    def apply(self, collected: CollectedVariables) -> list[str]:
        """Set the variables. Return the names that a node must not set, which are left out."""
        if self.action == "include_vars":
            collected.included.update(self.facts)
            return []
        if self.action != "set_fact":
            collected.has_gathered |= self.action == "gather_facts"
            return collected.add_facts(self.facts)
        collected.assigned.update(self.facts)
        if self.cacheable:
            collected.add_facts(self.facts)
        return []

    def for_task(
        self,
        known_facts: Mapping[str, Any],
        is_defined: Callable[[str], bool],
        *,
        inject: bool = True,
    ) -> Mapping[str, Any]:
        """Return the variables that the rest of the same task sees, above all others.

        Parameters:
            known_facts: The ``ansible_facts`` so far.
            is_defined: Tells whether something other than a fact defines a variable.
            inject: Whether facts become variables.
        """
        if self.action in ("include_vars", "set_fact"):
            return self.facts
        collected = CollectedVariables(inject=inject)
        collected.facts.update(known_facts)
        collected.add_facts(self.facts)
        new_variables = {
            name: v for name, v in collected.unprefixed.items() if not is_defined(name)
        }
        return {**new_variables, **collected.injected}


def update_of(
    action: str, spec: Spec, result: Mapping[str, Any], host: str, cacheable: bool = False
) -> VariableUpdate | None:
    """Return the variables that a result sets on a host, or None.

    Facts count only if the module is declared to return facts. Any other facts were injected by
    the node, and could reach other hosts through ``run_once`` and ``delegate_to``.
    """
    facts = result.get("ansible_facts")
    if not facts or not isinstance(facts, dict):
        return None
    if not isinstance(spec, ForeignSpec) and "ansible_facts" not in dict(spec.returns):
        return None
    return VariableUpdate(host, action, facts, cacheable)
