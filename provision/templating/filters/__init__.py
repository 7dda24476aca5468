"""The filters of ``ansible.builtin``, by their short and full names.

Each module contains the filters for one kind of data. Filters of other collections come from the
installed collection through ``provision.templating.plugins``, or from
``provision.templating.fallbacks``.
"""

from collections.abc import Callable
from typing import Any

from jinja2.filters import FILTERS as JINJA_FILTERS

from provision.templating.filters.basics import BASICS
from provision.templating.filters.hashing import HASHING
from provision.templating.filters.lists import LISTS
from provision.templating.filters.mappings import MAPPINGS
from provision.templating.filters.numbers import NUMBERS
from provision.templating.filters.secrets import SECRETS
from provision.templating.filters.serial import SERIAL
from provision.templating.filters.text import PATHS, TEXT
from provision.templating.versions import version

_BUILTIN: dict[str, Callable[..., Any]] = {
    **JINJA_FILTERS,
    **BASICS,
    **HASHING,
    **LISTS,
    **MAPPINGS,
    **NUMBERS,
    **PATHS,
    **SECRETS,
    **SERIAL,
    **TEXT,
    "version": version,
    "version_compare": version,
}

FILTERS: dict[str, Callable[..., Any]] = {
    **_BUILTIN,
    **{f"ansible.builtin.{name}": function for name, function in _BUILTIN.items()},
}
