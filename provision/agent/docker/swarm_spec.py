"""Compare the swarm's settings with docker_swarm's arguments."""

from __future__ import annotations

import copy
import re
from typing import Any, Dict, List, Mapping, Optional, Tuple

from provision.agent.docker.connection import get_nested, set_nested, text_values
from provision.agent.docker.swarm import Membership

# Maps each parameter to its place in the Spec. Both use nanoseconds for durations.
SETTINGS: Dict[str, Tuple[str, ...]] = {
    "name": ("Name",),
    "labels": ("Labels",),
    "task_history_retention_limit": ("Orchestration", "TaskHistoryRetentionLimit"),
    "snapshot_interval": ("Raft", "SnapshotInterval"),
    "keep_old_snapshots": ("Raft", "KeepOldSnapshots"),
    "log_entries_for_slow_followers": ("Raft", "LogEntriesForSlowFollowers"),
    "heartbeat_tick": ("Raft", "HeartbeatTick"),
    "election_tick": ("Raft", "ElectionTick"),
    "dispatcher_heartbeat_period": ("Dispatcher", "HeartbeatPeriod"),
    "node_cert_expiry": ("CAConfig", "NodeCertExpiry"),
    "ca_force_rotate": ("CAConfig", "ForceRotate"),
    "autolock_managers": ("EncryptionConfig", "AutoLockManagers"),
}
# The Engine never returns these. They are sent with a CA rotation and not compared.
WRITE_ONLY_SETTINGS: Dict[str, Tuple[str, ...]] = {
    "signing_ca_cert": ("CAConfig", "SigningCACert"),
    "signing_ca_key": ("CAConfig", "SigningCAKey"),
}
_EMPTY_VALUES: Dict[str, Any] = {"labels": {}, "autolock_managers": False}


def differences(spec: Mapping[str, Any], args: Mapping[str, Any]) -> Dict[str, Tuple[Any, Any]]:
    """Return the settings that differ: parameter -> (current, requested)."""
    changes = {}
    for param, path in SETTINGS.items():
        requested = _requested(param, args[param])
        if requested is None:
            continue
        current = get_nested(spec, path)
        if current is None:
            current = _EMPTY_VALUES.get(param, 0)
        if current != requested:
            changes[param] = (current, requested)
    return changes


def with_settings(spec: Mapping[str, Any], args: Mapping[str, Any]) -> Dict[str, Any]:
    """Return the Spec with the requested settings. Others are unchanged."""
    new_spec = copy.deepcopy(dict(spec))
    rotating = "ca_force_rotate" in differences(spec, args) or not spec
    paths = dict(SETTINGS, **(WRITE_ONLY_SETTINGS if rotating else {}))
    for param, path in paths.items():
        requested = _requested(param, args[param])
        if requested is not None:
            set_nested(new_spec, path, requested)
    return new_spec


def _requested(param: str, value: Any) -> Any:
    if param == "labels" and value is not None:
        return text_values(value)
    return value


def fixed_at_init(swarm: Mapping[str, Any], args: Mapping[str, Any]) -> List[str]:
    """Return a warning for each setting that differs but can only be set at initialization."""
    warnings = []
    for param, key in (
        ("default_addr_pool", "DefaultAddrPool"),
        ("subnet_size", "SubnetSize"),
        ("data_path_port", "DataPathPort"),
    ):
        current = swarm.get(key)
        if args[param] is not None and current is not None and current != args[param]:
            warnings.append(
                f"{param} is {current}, not {args[param]}: "
                "it can only be set when a swarm is created"
            )
    return warnings


def other_address(member: Membership, requested: Optional[str]) -> List[str]:
    """Return a warning if the node has a different address. Interface names are not compared."""
    host = (
        (requested or "").rsplit(":", 1)[0]
        if (requested or "").count(":") == 1
        else requested or ""
    )
    if not re.match(r"^[0-9.]+$|^[0-9a-fA-F:]+:[0-9a-fA-F:]*$", host) or not member.address:
        return []
    if host == member.address:
        return []
    reason = "advertise_addr can only be set when a node creates or joins a swarm"
    return [f"this node's address is {member.address}, not {host}: {reason}"]


def other_swarm(member: Membership, args: Mapping[str, Any]) -> List[str]:
    """Return a warning if the join token does not belong to the node's swarm."""
    if member.fits(args["join_token"]):
        return []
    reason = "the join token belongs to another swarm or is older than the swarm's CA"
    swarm_id = member.cluster_id or "(unknown)"
    return [f"this node is in swarm {swarm_id}, and {reason}; it was not changed"]
