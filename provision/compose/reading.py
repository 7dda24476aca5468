"""The ways in which Compose files are read."""

import re
from enum import Enum, auto

_CR_OR_QUOTED = re.compile(r"""(=[ \t]*(?:"[^"\n]*"|'[^'\n]*')(?!\S))|\r\n?""")


class Reading(Enum):
    """A set of rules for the same files."""

    STACK = auto()
    """As `docker stack deploy`, for the module docker_stack."""

    EARLIER = auto()
    """As `deploy stack` up to 0.5.0, which running services keep.

    It accepts the same settings as COMPOSE, so that such a service's files can still be edited.
    """

    COMPOSE = auto()
    """As `docker compose`."""

    def with_line_feeds(self, text: str) -> str:
        """Return the text of an env file with LF for each CR that ends a line."""
        if self is not Reading.COMPOSE:
            return text
        return _CR_OR_QUOTED.sub(lambda match: match[1] or "\n", text)
