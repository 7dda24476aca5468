"""What a registry says about an image."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Resolved:
    """A digest, or why there is none. ``advice`` is set if the registry wants a login."""

    digest: str = ""
    error: str = ""
    advice: str = ""
