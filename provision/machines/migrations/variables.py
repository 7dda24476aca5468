"""Renew the variables in a cluster's own inventory. The files stay as they are."""

from collections.abc import Mapping, Sequence
from typing import Any


def has_old_ssh_options(arguments: str) -> bool:
    """Return whether ``ansible_ssh_common_args`` finds a node's host key by its address."""
    return arguments.startswith("-o 'UserKnownHostsFile=") and "HostKeyAlias" not in arguments


def without_mirror_source(files: Sequence[Mapping[str, Any]]) -> Sequence[Mapping[str, Any]]:
    """Return the variables of files with the source ``release`` in place of ``mirror``.

    Up to 0.8.0, that source of Consul read its URL from ``consul_mirror_url``.
    """
    if not any(variables.get("consul_source") == "mirror" for variables in files):
        return files
    renewed = [dict(variables) for variables in files]
    for variables in renewed:
        if variables.get("consul_source") == "mirror":
            variables["consul_source"] = "release"
        if url := variables.pop("consul_mirror_url", ""):
            variables["consul_release_url"] = url
    return renewed
