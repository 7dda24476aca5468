"""Read options of the ssh command in variables such as ``ansible_ssh_common_args``."""

from __future__ import annotations

import shlex
from typing import Any

from provision.errors import InventoryError, UsageError
from provision.located import location_of
from provision.transport.ssh_arguments import SshArguments, parse_words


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
