"""Read options of the ssh command in variables such as ``ansible_ssh_common_args``."""

import shlex
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from provision.errors import InventoryError, UsageError
from provision.located import location_of
from provision.transport.openssh import HOST_KEY_SETTINGS, without
from provision.transport.ssh_arguments import SshArguments, parse_words

_ROUTE = frozenset(
    {
        *("-4", "-6", "-B", "-b", "-F", "-J", "addressfamily", "bindaddress", "bindinterface"),
        *("hostkeyalgorithms", "hostname", "proxycommand", "proxyjump"),
    }
)
"""The options with which ssh could miss a machine, or get a key of another type from it."""


def combine(general: Sequence[str], common: Sequence[str], extra: Sequence[str]) -> list[str]:
    """Join ``ssh_args``, ``ssh_common_args`` and ``ssh_extra_args``. The first value wins.

    Host keys that ``common`` pins win over the others. A cluster's inventory also has the whole
    way to its machines there, which ``general`` must not change.
    """
    pin = parse_words(common).known_hosts
    if pin is None:
        return [*general, *common, *extra]
    general, extra = without(general, HOST_KEY_SETTINGS), without(extra, HOST_KEY_SETTINGS)
    if Path(pin).match("clusters/*/known_hosts"):
        return [*common, *without(general, _ROUTE), *extra]
    return [*general, *common, *extra]


def parse(text: Any, variable: str) -> SshArguments:
    """Parse the options in one variable. Raises InventoryError."""
    return parse_words(split(text, variable))


def split(text: Any, variable: str) -> list[str]:
    """Return the words in a variable.

    Raises:
        InventoryError: An option is unknown, or has an invalid value.
    """
    try:
        words = shlex.split(str(text))
        parse_words(words)
    except UsageError as error:
        raise InventoryError(f"{variable}: {error}", at=location_of(text)) from None
    except ValueError as error:
        raise InventoryError(f"{variable} cannot be read: {error}", at=location_of(text)) from None
    return words
