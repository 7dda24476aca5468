"""Change the user as whom provision logs in to the nodes that it has created."""

from __future__ import annotations

import sys
from collections.abc import Collection, Iterable
from contextlib import suppress
from dataclasses import replace

from provision import grouping
from provision.cluster.cluster import Cluster
from provision.errors import LoginRefused, ProvisionError, UsageError
from provision.machines.store import ClusterStore
from provision.threads import ThreadPool
from provision.transport.pool import SessionPool
from provision.transport.session import Sessions
from provision.transport.target import Become

_LOGINS = {"docker": ("root", "provision"), "vagrant": ("root", "vagrant", "provision")}
"""The users who have the cluster's key and may become root, by driver."""


def use_working(cluster: Cluster, sessions: Sessions, names: Iterable[str]) -> list[str]:
    """Give nodes that refuse their login another one, and return their names. Save nothing."""

    def choose(name: str) -> str | None:
        present = cluster.endpoints[name].user
        try:
            sessions.get(cluster.target(name), Become())
        except ProvisionError as error:
            for user in _logins(cluster, name) if isinstance(error, LoginRefused) else ():
                if user != present and not _problem(cluster, sessions, name, user):
                    return user
        return None

    nodes = [name for name in names if _logins(cluster, name)]
    with ThreadPool(8) as pool:
        users = {n: user for n, user in zip(nodes, pool.map(choose, nodes), strict=True) if user}
    for user in dict.fromkeys(users.values()):
        changed = [name for name in users if users[name] == user]
        sys.stderr.write(
            f"note: {grouping.names(changed)} refused the login of "
            f"{cluster.endpoints[changed[0]].user}, so the user is now {user}"
            + ("\n" if user == "root" else "; playbooks need `become` to run as root\n")
        )
        _use(cluster, changed, user)
    return list(users)


def fall_back(cluster: Cluster, names: Iterable[str] | None = None) -> list[str]:
    """Do what ``use_working`` does, and save the logins unless another command has the lock."""
    with SessionPool() as sessions:
        changed = use_working(cluster, sessions, cluster.endpoints if names is None else names)
    if changed:
        store = ClusterStore(cluster.store.root, cluster.name)
        with suppress(UsageError, OSError), store.lock():
            if state := store.read():
                stored = Cluster.from_state(store, state)
                for name in stored.endpoints.keys() & changed:
                    _use(stored, [name], cluster.endpoints[name].user)
                stored.save()
    return changed


def use_requested(cluster: Cluster, sessions: Sessions, names: Collection[str]) -> None:
    """Log in to running nodes as the command's ``ansible_user``, or else as a user who works.

    Raises:
        UsageError: the requested user cannot log in or become root. No login has changed.
    """
    user = str(cluster.variables.get("ansible_user") or "")
    if not user or "{{" in user:
        use_working(cluster, sessions, names)
        return
    nodes = [n for n in names if _logins(cluster, n) and cluster.endpoints[n].user != user]
    for name in nodes:
        if problem := _problem(cluster, sessions, name, user):
            raise UsageError(
                f"the login of {name} cannot change to {user}: {problem}",
                hint=f"give the user the key in {cluster.store.private_key}.pub and sudo without a "
                "password, and allow its login in sshd_config; or omit ansible_user",
            )
    _use(cluster, nodes, user)


def _logins(cluster: Cluster, name: str) -> tuple[str, ...]:
    if name not in cluster.endpoints or name not in cluster.declaration.names:
        return ()
    return _LOGINS.get(cluster.declaration.node(name).driver or cluster.driver.name, ())


def _problem(cluster: Cluster, sessions: Sessions, name: str, user: str) -> str:
    try:
        sessions.get(replace(cluster.target(name), user=user), Become())
    except ProvisionError as error:
        return error.message
    return ""


def _use(cluster: Cluster, names: Iterable[str], user: str) -> None:
    for name in names:
        cluster.endpoints[name] = replace(cluster.endpoints[name], user=user)
