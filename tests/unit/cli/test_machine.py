"""docker-machine's command lines are accepted, or refused with the reason."""

from pathlib import Path

import pytest

from provision.cli.app import run
from provision.cli.machine import COMMANDS


@pytest.fixture(autouse=True)
def empty_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("PROVISION_DIR", raising=False)
    return tmp_path


def test_all_commands_of_docker_machine_exist() -> None:
    """See the archived https://docs.docker.com/machine/reference/. `help` is not a command here."""
    assert sorted(COMMANDS) == [
        *("active", "config", "create", "env", "inspect", "ip", "kill", "ls", "mount"),
        *("provision", "regenerate-certs", "restart", "rm", "scp", "ssh", "start", "status"),
        *("stop", "upgrade", "url", "version"),
    ]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("creat x", "did you mean 'create'"),
        ("create --swarm-master x", "classic Swarm"),
        ("create --swarm-discovery token://1 x", "bootstrap swarm"),
        ("create --virtualbox-boot2docker-url http://x x", "Debian"),
        ("create -d amazonec2 x", "--driver static"),
        ("create -d none x", "docker context create"),
        ("create -d dokcer x", "did you mean 'docker'"),
        ("create -d docker --ip 10.0.0.1 x", "--driver static"),
        ("create -d static x", "address is missing"),
        ("create -d static --ip 10.0.0.1 --ssh-key nowhere x", "the private key"),
        ("create Not_A_Host", "host name"),
        ("create --engine-opt live-restore x", "swarm"),
        ("create --engine-install-url https://get.docker.com x", "is a script"),
        ("ls --filter drivr=x", "did you mean 'driver'"),
        ("ssh nobody", "machine create"),
        ("scp a b", "neither path is on a machine"),
        ("rm", "the name of the machine is missing"),
        ("env", "there are no machines"),
    ],
)
def test_bad_input_is_refused_with_a_hint(
    arguments: str, message: str, capsys: pytest.CaptureFixture[str], empty_folder: Path
) -> None:
    assert run(["machine", *arguments.split()]) != 0
    error = capsys.readouterr().err
    assert message in error
    assert "Traceback" not in error
    assert not list(empty_folder.glob(".provision/clusters/*/state.json"))
