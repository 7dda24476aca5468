"""Restore snapshots of Consul, and resolve and repair the entries of its catalog.

The tests share one cluster and depend on their order.
"""

import json
import re
import time

import pytest
import yaml

from provision.cluster.cluster import with_new_secrets
from provision.inventory.vault import Vault
from provision.resources import resource
from provision.verify.checks import consul_api, consul_catalog
from provision.verify.checks.base import ClusterView
from provision.waiting import attempts
from tests.integration.backup_password import PASSWORD, password_file
from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.consul.queries import assert_consul_is_healthy, kv
from tests.integration.command_line import changes

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.usefixtures("secured"),
    pytest.mark.timeout(900),
]


def register(view: ClusterView, **entry: object) -> None:
    path = "/v1/catalog/register"
    consul_api.text(view, view.servers[0], path, action="register", method="PUT", body=entry)


def services(lab: CommandLine) -> str:
    return lab.run("consul", "catalog", "services").stdout


def test_restoring_a_snapshot_recovers_deleted_keys(lab: CommandLine) -> None:
    file = lab.folder / "kept.snap"
    password = ("--password-file", password_file(lab.folder))
    output = lab.run("consul", "backup", str(file), *password).stdout
    assert "Index" in output
    assert file.stat().st_mode & 0o077 == 0
    kv(lab, "delete", "kept")
    broken = lab.folder / "broken.snap"
    broken.write_bytes(Vault({"default": PASSWORD}).decrypt_bytes(file.read_bytes())[:-100])
    lab.run("consul", "restore", "--yes", str(broken), expect=1)
    kv(lab, "get", "kept", expect=1)
    client = lab.on(4, "pidof consul")
    lab.run("consul", "restore", "--yes", str(file), *password)
    assert lab.on(4, "pidof consul") == client
    assert kv(lab, "get", "kept") == "before"


def test_nodes_and_containers_resolve_consul_names(lab: CommandLine) -> None:
    variables = lab.state / "group_vars" / "all" / "own.yml"
    variables.write_text("consul_dns: true\nconsul_services: true\n")
    lab.run("up")
    # Containers have a name server as soon as Docker points them to one.
    assert "172.17.0.1:53" in lab.on(4, "ss -Hlun")
    lab.run("bootstrap", "consul")
    assert changes(lab.run("bootstrap", "consul").stdout) == 0
    servers = len(
        lab.on(4, "getent ahostsv4 consul.service.consul | cut -d' ' -f1 | sort -u").split()
    )
    assert servers == 3
    lab.run("play", str(resource("playbooks", "verify.yml")), "--limit", lab.node(4))
    resolve = "docker run --rm provision/probe:1 nslookup docker.service.consul"
    addresses: set[str] = set()
    for _ in range(20):  # An answer over UDP contains three randomly chosen addresses.
        addresses |= set(
            re.findall(r"^Address: ([\d.]+)$", lab.on(4, resolve, check=False), re.MULTILINE)
        )
        if len(addresses) >= 4:
            break
    assert len(addresses) == 4
    lab.on(3, "systemctl stop docker.socket docker")
    try:
        for _ in range(60):
            url = "http://127.0.0.1:8500/v1/health/service/docker?passing"
            if len(json.loads(lab.on(1, f"curl -s '{url}'"))) == 3:
                break
            time.sleep(1)
        else:
            pytest.fail("Consul still considers a stopped Engine healthy")
    finally:
        lab.on(3, "systemctl start docker")


def test_a_new_cluster_restores_the_snapshot_of_another(
    lab: CommandLine, view: ClusterView
) -> None:
    register(view, Node="external", Address="192.0.2.1", Service={"Service": "billing"})
    file = lab.folder / "moved.snap"
    password = ("--password-file", password_file(lab.folder))
    lab.run("consul", "backup", str(file), *password)
    for number in range(1, 5):
        lab.on(number, "systemctl stop consul; rm -rf /var/lib/consul/* /etc/consul.d/*")
    (lab.state / "group_vars" / "all" / "secrets.yml").write_text(
        yaml.safe_dump(with_new_secrets({}))
    )
    lab.run("bootstrap", "consul")
    kv(lab, "get", "kept", expect=1)
    client = lab.on(4, "pidof consul")
    lab.run("consul", "restore", "--yes", str(file), *password)
    assert lab.on(4, "pidof consul") != client
    assert kv(lab, "get", "kept") == "before"
    assert_consul_is_healthy(lab)
    assert "billing" in services(lab)
    assert "provision-probe" not in services(lab)


def test_bootstrap_repairs_the_catalog_that_an_earlier_release_restored(
    lab: CommandLine, view: ClusterView
) -> None:
    server, client = view.nodes[1], view.nodes[3]
    for node_id in ("", "11111111-2222-3333-4444-555555555555"):
        register(view, Node=server.name, Address=server.address, ID=node_id)
    register(view, Node=client.name, SkipNodeUpdate=True, Service={"Service": "consul"})
    status = lab.run("status", expect=2).stdout
    assert f"{server.name} has the ID of an earlier node" in status
    assert f"{client.name} is a client, but a server" in status
    assert "2 repairs" in lab.run("bootstrap", "consul").stdout
    assert consul_catalog.catalog.findings(view) == []
    assert consul_catalog.registration.findings(view) == []
    assert "billing" in services(lab)


def test_agents_remove_the_services_of_a_killed_verify(
    lab: CommandLine, view: ClusterView, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(consul_api, "request", lambda *_, **__: None)  # The cleanup is never sent.
        assert consul_catalog.registration.findings(view) == []
    assert consul_catalog.registration.findings(view) == []
    assert services(lab).count("provision-probe") == 4
    assert any("provision-probe" not in services(lab) for _ in attempts(600, 10))
