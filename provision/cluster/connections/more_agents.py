"""Start further agents on nodes whose first one is busy, without logging in again."""

from contextlib import suppress

from provision.errors import Unreachable
from provision.transport.pool import SessionPool
from provision.transport.target import Become, Target
lazy from provision.transport.one_shot import OneShotSession
lazy from provision.transport.renewed_session import RenewedSession


class MoreAgents(SessionPool):
    """Sessions with their own agents, over the logins of another pool.

    A node gets another login only if its sshd refuses another session (MaxSessions). Closing this
    pool also closes the shared logins.
    """

    def __init__(self, first: SessionPool) -> None:
        super().__init__()
        self._first = first
        self._on_shared_logins = first.with_own_agents()

    def get(self, target: Target, become: Become | None = None) -> RenewedSession | OneShotSession:
        if not self.has_reached(target.name):
            # A failed login ends the request here, so it is not tried twice.
            self._first.get(target, become)
            with suppress(Unreachable):
                return self._on_shared_logins.get(target, become)
        return super().get(target, become)

    def close(self) -> None:
        self._on_shared_logins.close()
        super().close()
