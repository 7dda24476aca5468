"""A person keeps no key, port or secret once the access has ended, in whichever way."""

import shutil
from types import SimpleNamespace

import pytest

from provision.access.view import Finding, NoAnswer
from provision.cluster.cluster import Cluster
from provision.cluster.commands.sharing import access, known_secrets
from provision.cluster.commands.sharing.after_restore import apply_present_grants
from provision.cluster.credentials import consul_tls, docker_tls
from provision.cluster.credentials.grants import Grants
from provision.machines import host_keys, ssh_login
from provision.machines.ssh_greeting import fingerprint
from provision.report.command_output import CommandOutput

KEYS = "root/.ssh/authorized_keys"
OWN_LINES = "ssh-ed25519 AAAA owner\n", "ssh-ed25519 BBBB added later\n"


@pytest.fixture
def form(unformed, monkeypatch):
    """Return a function that forms a cluster. ``lab.login`` is what ssh logs about its key."""
    lab = unformed
    lab.login = ""
    monkeypatch.setattr(access, "_check_nodes", lambda *_, **__: [])
    monkeypatch.setattr(ssh_login, "is_installed", lambda: True)
    monkeypatch.setattr(host_keys, "pinned_attempt", lambda *_: SimpleNamespace(log=lab.login))
    monkeypatch.setattr(known_secrets, "rotate_every_secret", lambda _: lab.happen("rotate Consul"))
    monkeypatch.setattr(access, "_warn_unless_rotatable", lambda *_: None)

    def form(**shape):
        lab.form(**shape)
        with Cluster.open_for_change(lab.store.root, "lab") as cluster:
            assert cluster.spec
            consul_tls.ensure(cluster)
            docker_tls.ensure(cluster)
        return lab

    return form


def grant(lab, name="ann", path=KEYS):
    """Grant access, write the key as the role access does, and return it."""
    lab.run(f"cluster grant {name}")
    (key,) = Grants(lab.store).find(name).ssh_keys
    marker = "people granted access by provision"
    for machine in lab.machines.values():
        machine.write(path, f"# BEGIN {marker}\n{key} {name}\n# END {marker}\n".join(OWN_LINES))
    return key


@pytest.mark.parametrize("options", ["", "--yes"])
def test_revoke_replaces_consuls_secrets_and_the_unlock_key(form, options):
    lab = form(consul=True)
    lab.swarm.spec["EncryptionConfig"] = {"AutoLockManagers": True}
    grant(lab)
    assert "still knows" not in lab.run(f"cluster revoke ann {options}")
    assert lab.seen("rotate Consul")
    assert lab.seen("rotate_unlock_key")


def test_no_rotate_keeps_the_secrets(form):
    lab = form(consul=True)
    lab.swarm.spec["EncryptionConfig"] = {"AutoLockManagers": True}
    grant(lab)
    assert "still knows" in lab.run("cluster revoke ann --no-rotate")
    assert not lab.seen("rotate Consul|rotate_unlock_key")


def test_revoke_replaces_the_secrets_of_a_consul_that_is_not_formed(form, monkeypatch):
    lab = form(consul=True)
    grant(lab)
    monkeypatch.setattr(known_secrets.software, "is_consul_unused", lambda view: True)
    files = consul_tls.files_of(lab.store)

    def secrets():
        paths = [*files.authority, *files.client, *files.server("lab-node-1")]
        return {*lab.store.read_secrets().values(), *(path.read_text() for path in paths)}

    known = secrets()
    lab.run("cluster revoke ann")
    assert len(secrets() - known) == len(known)


def test_a_revocation_is_incomplete_while_the_swarm_keeps_its_join_tokens(form, monkeypatch):
    def no_quorum(operation):
        raise NoAnswer(Finding("lab-node-1", "has no leader"))

    lab = form()
    grant(lab)
    monkeypatch.setattr(known_secrets.credentials, "rotate_tokens", no_quorum)
    assert "keeps its join tokens" in lab.run("cluster revoke ann", 4)
    for machine in reversed(lab.machines.values()):
        machine.leave()
    lab.run("cluster revoke ann")


@pytest.mark.parametrize("path", [KEYS, "home/admin/.ssh/authorized_keys"])
@pytest.mark.parametrize("line", ["down --yes", "node remove 3 --yes", "machine rm -f lab-node-3"])
def test_a_former_server_loses_the_granted_keys_and_the_authorities(form, line, path):
    lab = form(driver="static")
    grant(lab, path=path)
    lab.run(line)
    assert lab[3].read(path) == "".join(OWN_LINES)
    assert lab.seen("^play docker_release .*lab-node-3")
    assert (" ann\n" in lab[1].read(path)) == (line != "down --yes")


def test_down_keeps_the_key_with_which_the_user_logs_in(form):
    lab = form(driver="static")
    key = grant(lab)
    lab.login = f"debug1: Server accepts key: /home/ann/id ED25519 {fingerprint(key)} agent\n"
    assert "because you log in with it" in lab.run("down --yes")
    assert lab[1].read(KEYS) == f"{key} ann\n".join(OWN_LINES)


def test_down_keeps_the_grants_until_their_keys_are_removed(form):
    lab = form(driver="static")
    grant(lab)
    with lab.at("lab-node-2 removes granted keys"):
        lab.refuse("down --yes", "remove the granted SSH keys", 1)
    assert Grants(lab.store).find("ann")
    lab.run("down --yes")
    assert " ann\n" not in lab[2].read(KEYS)


def test_down_refuses_while_a_server_with_granted_keys_does_not_answer(form):
    lab = form(driver="static")
    grant(lab)
    lab[3].power(on=False)
    lab.refuse("down --yes", "ann would keep access to these servers")
    lab.refuse("down --yes", "node remove --force lab-node-3")
    assert Grants(lab.store).find("ann")
    assert "may accept ann" in lab.run("node remove --force lab-node-3 --yes --delete-volumes")
    lab.run("down --yes")
    assert " ann\n" not in lab[2].read(KEYS)


def test_warnings_about_a_removed_server_name_it_and_reach_the_reports(form, monkeypatch):
    lab = form(driver="static")
    grant(lab)
    lab[3].power(on=False)
    reported = []
    monkeypatch.setattr(CommandOutput, "keep", lambda _, notice: reported.append(notice))
    output = lab.run("node remove --force lab-node-3 --yes --delete-volumes")
    warning = "warning: lab-node-3: the server did not answer, and may accept ann"
    assert warning in output
    assert "lab-node-3: warning:" not in output
    assert any(notice.startswith(warning) for notice in reported)


def test_the_port_of_an_engine_that_cannot_restart_is_closed(form):
    lab = form(driver="static")
    grant(lab)
    with lab.at("closed Docker's port"):
        assert "ann may still use Docker" in lab.run("machine rm -f lab-node-3", 1)
    lab.events.clear()
    lab.run("machine rm -f lab-node-3")
    assert lab.seen("closed Docker's port|^play") == [
        "lab-node-3 closed Docker's port",
        "play docker_release lab-node-3",
    ]


def test_reclaim_removes_the_keys_of_lost_grants(form):
    lab = form()
    grant(lab, "bob", "home/admin/.ssh/authorized_keys")
    grant(lab, "ann")
    shutil.rmtree(Grants(lab.store).find("ann").folder)
    lab.run("cluster reclaim --yes")
    assert lab[2].read(KEYS) == "".join(OWN_LINES)
    assert " bob\n" in lab[2].read("home/admin/.ssh/authorized_keys")


@pytest.mark.parametrize(
    ("before", "after", "plays", "rotates"),
    [
        ([], [], [], False),
        (["grant ann"], [], [], False),
        ([], ["grant ann"], ["access"], False),
        (["grant ann"], ["revoke ann"], ["access", "tls"], True),
        ([], ["grant ann", "revoke ann"], ["access", "tls"], True),
    ],
)
def test_restored_machines_get_the_present_grants(form, tmp_path, before, after, plays, rotates):
    lab = form(consul=True)
    for line in before:
        lab.run(f"cluster {line}")
    saved = shutil.copytree(lab.store.directory, tmp_path / "saved")
    for line in after:
        lab.run(f"cluster {line}")
    lab.events.clear()
    apply_present_grants(lab.store.root, "lab", saved)
    assert list(dict.fromkeys(event.split()[1] for event in lab.seen("^play"))) == plays
    assert bool(lab.seen("rotate Consul")) == bool(lab.seen("rotate_worker_token")) == rotates


@pytest.mark.parametrize("stays", [True, False])
def test_down_saves_the_unlock_key_of_a_swarm_that_stays(form, stays):
    lab = form(driver="static")
    lab.store.write_secrets({**lab.store.read_secrets(), "swarm_unlock_key": "SWMKEY-1-a"})
    lab[1].answers = not stays
    assert "SWMKEY" not in lab.run("down --yes")
    files = list(lab.store.root.glob("*.unlock-key"))
    assert [(f.read_text(), f.stat().st_mode & 0o77) for f in files] == [
        ("SWMKEY-1-a\n", 0)
    ] * stays


@pytest.mark.parametrize("line", ["up", "bootstrap", "cluster grant ann"])
def test_unreviewed_settings_are_not_reset(lab, line):
    lab.store.write_file(lab.store.unreviewed / "own.yml", "docker_log_max_size: '{{ size }}'")
    lab.refuse(line, "are not reviewed")
