"""Only the ports that the role has opened are closed, and only while that dockerd runs."""

import json
import subprocess

import pytest

from provision.agent.cluster import engine_port

DROP_IN = "/etc/systemd/system/docker.socket.d/tls.conf"


@pytest.fixture
def close(monkeypatch):
    """Return a function that closes the ports of a node, and returns the changing commands."""

    def close(own_files, pid="77"):
        commands = []
        texts = {
            engine_port._RECORD: json.dumps({"files": own_files}),
            DROP_IN: "[Socket]\nListenStream=[fd00::1]:2400\nListenStream=127.0.0.1:2400\n",
        }

        def run(argv, **options):
            is_question = "is-active" in argv or "-C" in argv
            if not is_question and "show" not in argv:
                commands.append(" ".join(argv))
            return subprocess.CompletedProcess(argv, int(is_question), f"{pid}\n", "")

        monkeypatch.setattr(engine_port, "_text", lambda path: texts[path])
        monkeypatch.setattr(engine_port.subprocess, "run", run)
        engine_port.close()
        return commands

    return close


def test_the_rule_ends_with_the_engine(close):
    unit, rule, *_ = close([DROP_IN])
    assert "iptables -I INPUT --wait -p tcp --dport 2400 -j REJECT" in rule
    assert f"ExecStopPost=-{rule.replace(' -I ', ' -D ')} tail --pid=77" in unit


def test_a_port_of_the_user_and_a_stopped_engine_get_no_rule(close):
    assert close([]) == close([DROP_IN], pid="0") == []
