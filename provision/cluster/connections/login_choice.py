"""Change the user as whom provision logs in to the nodes that it has created."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from provision import grouping
from provision.cluster.cluster import Cluster
from provision.cluster.inventories import logins
from provision.errors import LoginRefused, ProvisionError, TaskFailed, UsageError
from provision.machines.store import ClusterStore
from provision.notices import Notice, announce
from provision.threads import ThreadPool
from provision.transport.pool import SessionPool
from provision.transport.session import Sessions
from provision.transport.target import Become
lazy from provision.cluster.inventories import server_logins


def use_working(
    cluster: Cluster,
    sessions: Sessions,
    names: Iterable[str],
    more_users: Mapping[str, Sequence[str]] = {},
    closed_users: Mapping[str, Collection[str]] = {},
) -> list[str]:
    """Give nodes that refuse their login another one, and return their names. Save nothing.

    Parameters:
        more_users: by machine, the users as whom the playbooks of a rehearsal log in.
        closed_users: by machine, the users whom sshd probably refuses. They are tried last, because
            fail2ban can ban an address for a single refused login.
    """
    is_rehearsal = cluster.declaration.is_rehearsal
    refusals = (LoginRefused, TaskFailed) if is_rehearsal else (LoginRefused,)

    def first_working(name: str, skipped: Collection[str]) -> str | None:
        for user in _choices(cluster, name, more_users.get(name, ())):
            if user in skipped:
                continue
            if not _problem(cluster, sessions, name, user):
                return user
        return None

    def choose(name: str) -> str | None:
        """Return another user for a node, or None if it keeps its present one."""
        present = cluster.endpoints[name].user
        closed = closed_users.get(name, ())
        if present in closed:
            open_user = first_working(name, closed)
            if open_user:
                return open_user
        try:
            sessions.get(cluster.target(name), _become(cluster, name, present))
        except ProvisionError as error:
            if isinstance(error, refusals):
                return first_working(name, [present])
        return None

    nodes = [name for name in names if _logins(cluster, name)]
    with ThreadPool(8) as pool:
        chosen = list(pool.map(choose, nodes))
    users = {name: user for name, user in zip(nodes, chosen, strict=True) if user}
    for user in dict.fromkeys(users.values()):
        changed = [name for name in users if users[name] == user]
        if not is_rehearsal:  # Its playbooks keep the logins of their inventory.
            note = Notice.note(
                f"{grouping.names(changed)} refused the login of "
                f"{cluster.endpoints[changed[0]].user}, so the user is now {user}"
            )
            if user != "root":
                note += "; playbooks need `become` to run as root"
            announce(note)
        _use(cluster, changed, user)
    return list(users)


def fall_back(cluster: Cluster, names: Iterable[str] | None = None) -> list[str]:
    """Do what ``use_working`` does, and save the logins unless another command has the lock."""
    with SessionPool() as sessions, cluster.all_machines() as machines:
        if names is None:
            names = machines.endpoints
        changed = use_working(machines, sessions, names)
        save(machines, changed)
    return changed


def save(cluster: Cluster, names: Collection[str]) -> None:
    """Save the users, ports and host keys of machines, unless another command has the lock."""
    if not names:
        return
    store = ClusterStore(cluster.store.root, cluster.name)
    with suppress(UsageError, OSError), store.lock():
        state = store.read()
        if not state:
            return
        stored = Cluster.from_state(store, state)
        with stored.all_machines() as machines:
            for name in machines.endpoints.keys() & names:
                new = cluster.endpoints[name]
                machines.endpoints[name] = replace(
                    machines.endpoints[name], user=new.user, port=new.port, host_keys=new.host_keys
                )
        stored.save()


def use_requested(cluster: Cluster, sessions: Sessions, names: Collection[str]) -> None:
    """Log in to running nodes as the command's ``ansible_user``, or else as a user who works.

    Raises:
        UsageError: the requested user cannot log in or become root. No login has changed.
    """
    user = str(cluster.variables.get("ansible_user") or "")
    names_user = bool(user) and "{{" not in user
    if not names_user or cluster.declaration.is_rehearsal:
        use_working(cluster, sessions, names)
        return
    created = [name for name in names if _logins(cluster, name)]
    nodes = [name for name in created if cluster.endpoints[name].user != user]
    for name in nodes:
        if problem := _problem(cluster, sessions, name, user):
            raise UsageError(
                f"the login of {name} cannot change to {user}: {problem}",
                hint=f"give the user the key in {cluster.store.private_key}.pub and sudo without a "
                "password, and allow its login in sshd_config; or omit ansible_user",
            )
    _use(cluster, nodes, user)


def own_users(cluster: Cluster, name: str) -> list[str]:
    """Return the user of provision's login to a machine, and those that its driver provides."""
    return list(dict.fromkeys((cluster.endpoints[name].user, *_logins(cluster, name))))


def _logins(cluster: Cluster, name: str) -> tuple[str, ...]:
    """Return the users that a machine's driver provides. An existing server has none."""
    is_known = name in cluster.endpoints and name in cluster.declaration.names
    return cluster.capabilities_of(name).logins if is_known else ()


def _choices(cluster: Cluster, name: str, more_users: Sequence[str]) -> list[str]:
    """Return the users to try. A rehearsal's own are the most likely ones after a hardening."""
    if not cluster.declaration.is_rehearsal:
        return list(_logins(cluster, name))
    written = server_logins.of_machine(cluster.store, cluster.declaration, name)
    users = [*more_users, *(login.user for login in written), *_logins(cluster, name)]

    def needs_password(user: str) -> bool:
        return bool(_become(cluster, name, user).password)

    # A later command may not get the password of this one.
    return sorted(dict.fromkeys(users), key=needs_password)


def _become(cluster: Cluster, name: str, user: str) -> Become:
    if not cluster.declaration.is_rehearsal:
        return Become()
    return logins.become_in_rehearsal(cluster.store, cluster.declaration, name, user)


def _problem(cluster: Cluster, sessions: Sessions, name: str, user: str) -> str:
    try:
        sessions.get(replace(cluster.target(name), user=user), _become(cluster, name, user))
    except ProvisionError as error:
        return error.message
    return ""


def _use(cluster: Cluster, names: Iterable[str], user: str) -> None:
    for name in names:
        cluster.endpoints[name] = replace(cluster.endpoints[name], user=user)
