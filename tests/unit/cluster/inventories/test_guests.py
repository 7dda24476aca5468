"""Somebody who has imported a cluster needs neither the owner's passwords nor the inventory."""

import pytest

from provision.cluster.inventories import logins
from provision.errors import ProvisionError
from tests.compat.test_cluster_inventory import become_a_guest
from tests.unit.cluster.inventories.servers import LOCAL, marked, play, servers

__all__ = ["servers"]

ENCRYPTED = """!vault |
  $ANSIBLE_VAULT;1.1;AES256
  30363535623135323835333533373636333434616634373030313834633662323066383630313032
  3733306539653033323261666334643437396261626235650a306438366232396535366262663633
  34666134633864623337396333303037316163393030376665303531626430333230616666616137
  6564313739356639630a356530313331326233616536346631653838643837346165636537313665
  6265
"""


@pytest.mark.parametrize("name", ["ansible_become_password", "ansible_sudo_pass"])
@pytest.mark.parametrize(
    "value", [ENCRYPTED, "'{{ vault_password }}'", "\"{{ lookup('file', 'ignored-by-git') }}\""]
)
def test_a_guest_needs_no_password_of_the_owner(servers, capsys, name, value):
    servers.write("production/group_vars/all.yml", f"ansible_become: true\n{name}: {value}")
    assert play(servers, "all", *LOCAL) == 2
    become_a_guest(servers)
    assert play(servers, "all", *LOCAL) == 0
    assert marked(servers) == ["a", "b"]
    assert f"continuing without {name}" in capsys.readouterr().err


def test_the_plan_of_a_guest_needs_no_password_of_the_owner(servers):
    variables = f"ansible_user: deploy\nansible_become_password: {ENCRYPTED}"
    servers.write("production/group_vars/all.yml", variables)
    cluster = servers.up("production")
    node = cluster.declaration.node("a")
    with pytest.raises(ProvisionError, match="cannot read the password"):
        logins.become(cluster.store, node, "deploy")
    cluster.store.imported.write_text("{}")
    assert logins.become(cluster.store, node, "deploy").password is None
    assert cluster.inventory().has_optional_passwords


def test_a_guest_who_has_the_password_uses_it(servers, tmp_path, monkeypatch):
    sudo = servers.write("bin/sudo", f"#!/bin/sh\ntouch {tmp_path}/sudo.conf\nexit 1")
    (tmp_path / sudo).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path / "bin"), prepend=":")
    variables = "ansible_become: true\nansible_become_user: nobody\nansible_become_pass: '{{ pw }}'"
    servers.write("production/group_vars/all.yml", variables)
    become_a_guest(servers)
    assert play(servers, "a", *LOCAL, "-e", "pw=known") != 0
    assert marked(servers) == ["sudo"]


def test_a_guest_is_told_that_the_inventory_is_missing(servers, capsys):
    become_a_guest(servers)
    servers.write("provision.yaml", "name: lab\nservers: [moved]")
    assert play(servers, "all", *LOCAL) == 0
    assert "without the inventory moved, which does not exist" in capsys.readouterr().err
