"""Further agents on a node share its login, if the server allows that."""

import sys

import pytest

from provision.cluster.connections.more_agents import MoreAgents
from provision.errors import LoginRefused, Unreachable
from provision.transport.local import LocalConnection
from provision.transport.pool import SessionPool
from provision.transport.session import Request
from provision.transport.target import Target

TARGET = Target("n1", connection="local", python=sys.executable)


def count_logins(monkeypatch, max_sessions):
    logins = []

    class Login(LocalConnection):
        sessions = 0

        def start(self, argv):
            self.sessions += 1
            if self.sessions > max_sessions:
                raise Unreachable("the server refuses to start a program")
            return super().start(argv)

    def connect(target, **options):
        logins.append(Login(target))
        return logins[-1]

    monkeypatch.setattr("provision.transport.pool._connect", connect)
    return logins


def agent_of(sessions):
    return sessions.get(TARGET).call(Request("shell", {"cmd": "echo $PPID"})).result["stdout"]


@pytest.mark.parametrize(("max_sessions", "requested_sessions"), [(10, [2]), (1, [2, 1])])
def test_another_agent_needs_a_login_only_if_the_server_limits_sessions(
    monkeypatch, max_sessions, requested_sessions
):
    logins = count_logins(monkeypatch, max_sessions)
    with SessionPool() as first, MoreAgents(first) as second:
        assert agent_of(second) == agent_of(second) != agent_of(first)
        session = second.get(TARGET)
    assert [login.sessions for login in logins] == requested_sessions
    assert not session.alive


def test_a_refused_login_is_not_tried_twice(monkeypatch):
    attempts = []

    def connect(target, **options):
        attempts.append(target)
        raise LoginRefused("the key is refused")

    monkeypatch.setattr("provision.transport.pool._connect", connect)
    with SessionPool() as first, MoreAgents(first) as second, pytest.raises(LoginRefused):
        second.get(TARGET)
    assert attempts == [TARGET]
