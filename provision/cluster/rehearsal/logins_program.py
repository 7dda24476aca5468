"""Call the program playbooks/rehearsal/files/logins.py on the machines."""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from provision.agent.modules import command
from provision.cluster.inventories.server_logins import Login
from provision.errors import MachineError, Unreachable
from provision.machines.driver import LOGINS_PROGRAM
from provision.templating.crypt import hash_password
from provision.transport.session import Request, Session

_ROUNDS = 5000
"""The default of crypt(3)."""
_TIMEOUT_FACTOR = 6
"""The factor for a target's connect_timeout, which is longer on emulated machines."""


@dataclass(frozen=True, slots=True)
class User:
    """What a machine says about a user.

    Parameters:
        has_key: whether the user accepts other keys than the cluster's.
        obstacle: the likely reason if sshd refuses the user; empty if none is known.
    """

    has_key: bool = True
    obstacle: str = ""
    allows_passwords: bool = True


@dataclass(frozen=True, slots=True, kw_only=True)
class Report:
    """The state of a machine's SSH server.

    Parameters:
        listening: its addresses with their ports.
        first_port: the port of the first play, if it is not the inventory's.
        has_new_host_keys: whether none of the machine's first host keys is left.
        stand_ins: the users who have accepted the cluster's key in place of another one.
    """

    listening: Sequence[tuple[str, int]]
    configured_ports: Sequence[int] = ()
    first_port: int | None = None
    host_keys: Sequence[str] = ()
    has_new_host_keys: bool = False
    stand_ins: Sequence[str] = ()
    users: Mapping[str, User]

    def ports(self, *preferred: int) -> list[int]:
        """Return the ports on which sshd listens, beginning with the preferred ones."""
        ports = sorted({port for _, port in self.listening})
        return [port for port in dict.fromkeys((*preferred, *ports)) if port in ports]


def accounts(logins: Iterable[Login]) -> list[dict[str, Any]]:
    """Return what the program needs to set up each user once. It gets only hashes."""
    by_user: dict[str, Login] = {}
    for login in logins:
        by_user.setdefault(login.user, login)
    return [_account(login) for login in by_user.values()]


def _account(login: Login) -> dict[str, Any]:
    def hashed(password: str | None) -> str | None:
        return hash_password(password, rounds=_ROUNDS) if password else None

    # An account has one password, so a different one for sudo has to be root's.
    has_two_passwords = login.password not in (None, login.become.password)
    is_roots = login.become.method == "su" or has_two_passwords
    return {
        "user": login.user,
        "password": hashed(login.password),
        "become_password": hashed(login.become.password),
        "method": login.become.method,
        "asks_for_roots": is_roots and bool(login.become.password),
    }


def report(session: Session, users: Iterable[str] = ()) -> Report:
    return _as_report(call(session, "report", users=list(users)))


def listen(session: Session, port: int) -> Report:
    """Move sshd to the inventory's port, unless that port has been set before."""
    return _as_report(call(session, "listen", port=port))


def _as_report(values: dict[str, Any]) -> Report:
    users = {name: User(**user) for name, user in values.pop("users").items()}
    return Report(**values, users=users)


def call(session: Session, action: str, **request: Any) -> dict[str, Any]:
    """Run the program in a session of root.

    Raises:
        Unreachable: the session has ended.
        MachineError: the program has failed.
    """
    host, timeout = session.target.name, _TIMEOUT_FACTOR * session.target.connect_timeout
    args = command.SPEC.validate({"argv": [LOGINS_PROGRAM, action], "stdin": json.dumps(request)})
    try:
        result = session.submit(Request("command", args)).result(timeout).result
    except TimeoutError:
        raise Unreachable(f"no answer within {timeout:g} s", host=host) from None
    if result.get("failed"):
        raise MachineError(
            f"cannot set up the logins: {result.get('stderr') or result.get('msg')}",
            host=host,
            hint="correct the login in the inventory, and run `provision up`",
        )
    values: dict[str, Any] = json.loads(result["stdout"])
    return values
