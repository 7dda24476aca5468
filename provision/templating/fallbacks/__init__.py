"""Filters and tests of ansible.utils and community.general that work without these collections.

An installed collection takes precedence. This package is imported only when a template uses a
name that provision does not have otherwise.
"""

from collections.abc import Callable
from typing import Any

from provision.templating.fallbacks import address_tests, addresses, general, utils

FALLBACKS: dict[str, dict[str, Callable[..., Any]]] = {
    "filter": {
        **{f"ansible.utils.{name}": f for name, f in (addresses.FILTERS | utils.FILTERS).items()},
        **{f"community.general.{name}": f for name, f in general.FILTERS.items()},
    },
    "test": {f"ansible.utils.{name}": f for name, f in address_tests.TESTS.items()},
}
"""The functions by kind and full name."""

_SHORT_ADDRESS_FILTERS = frozenset(addresses.FILTERS) - {"cidr_merge"}


def full_name(kind: str, name: str) -> str:
    """Add the collection to a filter's short name, and return other names unchanged."""
    if kind == "filter" and name == "json_query":
        return "community.general.json_query"
    if kind == "filter" and name in _SHORT_ADDRESS_FILTERS:
        return f"ansible.utils.{name}"
    return name
