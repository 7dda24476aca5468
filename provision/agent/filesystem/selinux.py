"""Read and set SELinux contexts of files through their extended attribute."""

from __future__ import annotations

import os
from typing import Any, Dict, List, Mapping, Optional

from provision.agent import process
from provision.agent.task import ModuleFailed

ENFORCE_FILE = "/sys/fs/selinux/enforce"
ATTRIBUTE = "security.selinux"
PARTS = ("seuser", "serole", "setype", "selevel")
"""The parameters, in the order of a context's parts."""
POLICY = "_default"


def context_of(path: str, follow: bool = False) -> Optional[str]:
    """Return ``user:role:type:level``, or None if there is none."""
    if not os.path.exists(ENFORCE_FILE):
        return None
    try:
        context = os.getxattr(path, ATTRIBUTE, follow_symlinks=follow)
    except OSError:
        return None
    return context.rstrip(b"\0").decode("utf-8", "replace")


def requested_context(path: str, args: Mapping[str, Any], present: Optional[str]) -> Optional[str]:
    """Return the current context with the requested parts replaced.

    Raises:
        ModuleFailed: ``_default`` was requested, and the policy cannot be read.
    """
    requested: Dict[int, str] = {
        place: args[name] for place, name in enumerate(PARTS) if args.get(name) not in (None, "")
    }
    if not requested or present is None:
        return present
    policy = _policy_context(path) if POLICY in requested.values() else []
    parts = present.split(":", 3)
    for place, value in requested.items():
        if place < len(parts):
            parts[place] = policy[place] if value == POLICY else value
    return ":".join(parts)


def change(path: str, context: str, follow: bool) -> None:
    """Set a context. Raises OSError."""
    os.setxattr(path, ATTRIBUTE, context.encode() + b"\0", follow_symlinks=follow)


def _policy_context(path: str) -> List[str]:
    try:
        rc, out, _ = process.run(["matchpathcon", "-n", path])
    except OSError:
        rc, out = 127, ""
    parts = out.strip().split(":", 3)
    if rc or len(parts) < 3:
        raise ModuleFailed(f"matchpathcon does not report the policy's context for {path}")
    return parts
