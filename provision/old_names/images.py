"""Functions for images that earlier releases had."""

from __future__ import annotations

from pathlib import Path


def conda_traefik(folder: Path) -> Path | None:
    """Return None, as without a conda client. That build has a known bypass of authentication."""
    return None
