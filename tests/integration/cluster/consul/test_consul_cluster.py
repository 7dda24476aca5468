"""Secure, back up, upgrade and recover a Consul cluster, and replace its keys.

The tests share one cluster and depend on their order.
"""

from __future__ import annotations

import json
import re
import ssl
import subprocess
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path

import pytest
import yaml

from provision.access.consul_tokens import ConsulTokens
from provision.cluster.cluster import with_new_secrets
from provision.resources import resource
from provision.verify.checks import consul_api, consul_catalog, consul_security
from provision.verify.checks.base import ClusterView
from provision.waiting import attempts
from tests.integration.cluster.conftest import CommandLine
from tests.integration.command_line import changes

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.scenario, pytest.mark.timeout(900)]


def kv(lab: CommandLine, *arguments: str, expect: int = 0) -> str:
    return lab.run("consul", "kv", *arguments, expect=expect).stdout.strip()


def secrets(lab: CommandLine) -> dict[str, str]:
    text = (lab.state / "group_vars" / "all" / "secrets.yml").read_text()
    return {str(key): str(value) for key, value in yaml.safe_load(text).items()}


def assert_consul_is_healthy(lab: CommandLine) -> None:
    assert not any(lab.verify("-k", "consul").values())


def register(view: ClusterView, **entry: object) -> None:
    path = "/v1/catalog/register"
    consul_api.text(view, view.servers[0], path, action="register", method="PUT", body=entry)


def services(lab: CommandLine) -> str:
    return lab.run("consul", "catalog", "services").stdout


def test_checks_distinguish_an_insecure_cluster_from_a_secured_one(
    lab: CommandLine, view: ClusterView
) -> None:
    checks = lab.verify("-k", "consul")
    assert not any(checks.values())
    assert "consul: acl" not in checks
    tokens = ConsulTokens(secrets(lab)["consul_acl_seed"])
    secured_view = ClusterView(view.nodes, view.access, tokens)
    without_tls = consul_security.plain_rpc.findings(secured_view)
    assert [finding.problem.partition(" on ")[0] for finding in without_tls] == [
        "accepts connections without TLS"
    ] * 3
    assert len(consul_security.acl.findings(secured_view)) == 8
    without_https = consul_security.https.findings(secured_view)
    assert ["does not serve" in finding.problem for finding in without_https] == [True] * 3
    kv(lab, "put", "kept", "before")


def test_bootstrap_adds_tls_and_acls_and_keeps_the_data(lab: CommandLine) -> None:
    dry_run = lab.run("bootstrap", "consul", "--secure-consul", "--check")
    assert changes(dry_run.stdout) > 0
    assert "only on the loopback" in lab.run("consul", "env", expect=2).stderr
    result = lab.run("bootstrap", "consul", "--secure-consul", "-v")
    assert result.stdout.count("TASK [consul : Configure Consul]") == 3
    checks = lab.verify("-k", "consul")
    assert "consul: acl" in checks
    assert not any(checks.values())
    assert kv(lab, "get", "kept") == "before"


def test_bootstrap_refuses_to_disable_tls_and_acls(lab: CommandLine) -> None:
    refused = lab.run("bootstrap", "consul", "--insecure-consul", expect=2)
    assert "would disable" in refused.stdout + refused.stderr
    assert changes(lab.run("bootstrap", "consul").stdout) == 0


def test_tokens_are_in_no_output_and_on_no_command_line(lab: CommandLine) -> None:
    tokens = ConsulTokens(secrets(lab)["consul_acl_seed"])
    output = lab.run("bootstrap", "consul", "-vvv")
    processes_and_journals = "".join(
        lab.on(number, "ps -eo args; journalctl -u consul --no-pager") for number in (1, 2, 4)
    )
    for secret in (tokens.management, tokens.operator, tokens.agent(lab.node(1))):
        assert secret not in output.stdout + output.stderr + processes_and_journals
    assert tokens.management not in lab.on(4, "cat /etc/consul.d/consul.hcl")


def test_env_points_programs_at_consul_over_tls(lab: CommandLine) -> None:
    output = lab.run("consul", "env", "2", "--shell", "bash", "--token").stdout
    values = dict(re.findall(r"^export (\w+)=(.*)$", output, re.MULTILINE))
    assert values["CONSUL_HTTP_TOKEN"] == ConsulTokens(secrets(lab)["consul_acl_seed"]).operator
    context = ssl.create_default_context(cafile=values["CONSUL_CACERT"])
    url = f"{values['CONSUL_HTTP_ADDR']}/v1/kv/kept?raw"
    request = urllib.request.Request(url, headers={"X-Consul-Token": values["CONSUL_HTTP_TOKEN"]})
    with pytest.raises((OSError, ssl.SSLError)):
        urllib.request.urlopen(request, context=context, timeout=10)
    context.load_cert_chain(values["CONSUL_CLIENT_CERT"], values["CONSUL_CLIENT_KEY"])
    with urllib.request.urlopen(request, context=context, timeout=10) as response:
        assert response.read() == b"before"
    fish_output = lab.run("consul", "env", "--shell", "fish").stdout
    token_file = re.search(r"CONSUL_HTTP_TOKEN_FILE '(.*)'", fish_output)
    assert token_file is not None
    assert Path(token_file[1]).stat().st_mode & 0o077 == 0


def test_a_drill_is_refused_until_the_cluster_allows_it(lab: CommandLine) -> None:
    refused = lab.run("drill", "consul-leader", expect=2)
    assert "does not allow drills" in refused.stderr
    (lab.state / "group_vars" / "all" / "drills.yml").write_text("drills: allowed\n")


def test_no_write_is_lost_when_the_leader_dies(lab: CommandLine) -> None:
    report = json.loads(lab.run("drill", "consul-leader", "--json", "-").stdout)
    assert report["passed"]
    new_leader = next(
        measurement for measurement in report["measurements"] if measurement["name"] == "new leader"
    )
    assert new_leader["seconds"] > new_leader["minimum"] > 0
    assert any(
        "no acknowledged write is lost" in check["description"] for check in report["checks"]
    )


def test_restoring_a_snapshot_recovers_deleted_keys(lab: CommandLine) -> None:
    file = lab.folder / "kept.snap"
    output = lab.run("consul", "backup", str(file)).stdout
    assert "Index" in output
    assert file.stat().st_mode & 0o077 == 0
    kv(lab, "delete", "kept")
    broken = lab.folder / "broken.snap"
    broken.write_bytes(file.read_bytes()[:-100])
    lab.run("consul", "restore", "--yes", str(broken), expect=1)
    kv(lab, "get", "kept", expect=1)
    client = lab.on(4, "pidof consul")
    lab.run("consul", "restore", "--yes", str(file))
    assert lab.on(4, "pidof consul") == client
    assert kv(lab, "get", "kept") == "before"


@pytest.mark.parametrize("arguments", [("gossip",), ("tokens",), ("certs", "--authority")])
def test_keys_tokens_and_certificates_are_replaced_without_losing_writes(
    lab: CommandLine, assert_no_lost_writes: Callable[[], None], arguments: tuple[str, ...]
) -> None:
    old_secrets, old_authority = secrets(lab), (lab.state / "consul" / "ca.pem").read_text()
    lab.run("consul", "rotate", *arguments)
    assert_no_lost_writes()
    new_secrets = secrets(lab)
    changed = {name for name in old_secrets if old_secrets[name] != new_secrets[name]}
    expected = {"gossip": {"consul_gossip_key"}, "tokens": {"consul_acl_seed"}, "certs": set()}
    assert changed == expected[arguments[0]]
    if arguments[0] == "gossip":
        keys = lab.run("consul", "keyring", "-list").stdout
        assert new_secrets["consul_gossip_key"] in keys
        assert old_secrets["consul_gossip_key"] not in keys
    elif arguments[0] == "tokens":
        tokens = lab.run("consul", "--management", "acl", "token", "list").stdout
        agent_tokens = re.findall(r"provision: agent \S+ \((\w+)\)", tokens)
        assert (len(agent_tokens), len(set(agent_tokens))) == (4, 1)
        old_token = ConsulTokens(old_secrets["consul_acl_seed"]).management
        use_old_token = (
            f'curl -s -H "X-Consul-Token: {old_token}" http://127.0.0.1:8500/v1/acl/token/self'
        )
        assert "ACL not found" in lab.on(1, use_old_token)
    else:
        new_authority = (lab.state / "consul" / "ca.pem").read_text()
        assert new_authority.count("BEGIN") == 1
        assert new_authority != old_authority
        assert lab.on(3, "cat /etc/consul.d/tls/ca.pem") == new_authority
    assert_consul_is_healthy(lab)


def test_a_rolling_upgrade_loses_no_writes(
    lab: CommandLine, assert_no_lost_writes: Callable[[], None]
) -> None:
    """Change the version number in the program; no other version is available everywhere."""
    program = lab.folder / "consul"
    ssh = ["ssh", "-F", str(lab.state / "ssh_config"), lab.node(1)]
    original = subprocess.check_output([*ssh, "cat $(command -v consul)"])
    version = re.search(r"v([\d.]+)", lab.on(1, "consul version"))
    assert version is not None
    newer = f"{version[1][:-1]}9"
    program.write_bytes(original.replace(version[1].encode(), newer.encode()))
    peers = lab.run("consul", "operator", "raft", "list-peers").stdout
    leader = re.search(r"^(\S+) .* leader ", peers, re.MULTILINE)
    assert leader is not None
    output = lab.run("consul", "upgrade", "--file", str(program)).stdout
    assert_no_lost_writes()
    order = re.findall(rf"^(\S+): {version[1]} -> {newer}$", output, re.MULTILINE)
    assert (order[2], order[3]) == (leader[1], lab.node(4))
    for number in range(1, 5):
        executable = lab.on(number, "readlink /proc/$(pidof consul)/exe").strip()
        assert executable == "/usr/local/bin/consul"
    refused = lab.run("consul", "upgrade", "--version", "1.2.3", expect=2)
    assert "may not be able to read the data" in refused.stderr
    program.write_bytes(original)
    refused = lab.run("consul", "upgrade", "--file", str(program), expect=2)
    assert re.search(rf"Consul {version[1]}\S* may not be able to read the data", refused.stderr)
    # A node without the program stands for a new node, which would need another image.
    lab.on(4, "rm -f /usr/local/bin/consul /usr/bin/consul")
    old_request = ("-e", "consul_source=release", "-e", f"consul_version={version[1]}")
    output = lab.run("up", *old_request).stdout
    assert re.search(rf"Consul {version[1]} is declared, but {newer}\S* is installed", output)
    assert all(f"v{newer}" in lab.on(number, "consul version") for number in (1, 4))
    assert_consul_is_healthy(lab)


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
    lab.run("consul", "backup", str(file))
    for number in range(1, 5):
        lab.on(number, "systemctl stop consul; rm -rf /var/lib/consul/* /etc/consul.d/*")
    (lab.state / "group_vars" / "all" / "secrets.yml").write_text(
        yaml.safe_dump(with_new_secrets({}))
    )
    lab.run("bootstrap", "consul")
    kv(lab, "get", "kept", expect=1)
    client = lab.on(4, "pidof consul")
    lab.run("consul", "restore", "--yes", str(file))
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


def test_bootstrap_repairs_an_agent_that_others_list_as_leaving(lab: CommandLine) -> None:
    """Block the agent's gossip during `force-leave`, so that it cannot refute its removal."""
    rule = "INPUT -p udp --dport 8301 -j DROP"
    lab.on(3, f"iptables -w -I {rule}")
    lab.run("consul", "force-leave", lab.node(3))
    lab.on(3, f"sleep 3; iptables -w -D {rule}")
    lab.run("bootstrap", "consul")
    assert "leaving" not in lab.run("consul", "members").stdout


def test_a_lost_quorum_is_recovered_only_after_confirmation(lab: CommandLine) -> None:
    refused = lab.run("recover", "consul", "--yes", expect=2)
    assert "Consul has a quorum" in refused.stderr
    lost_servers = [2, 3]
    for number in lost_servers:
        lab.on(number, "systemctl kill -s SIGKILL consul; systemctl stop consul")
        lab.on(number, "rm -rf /var/lib/consul/*")
    kv(lab, "put", "other", "x", expect=1)
    preview = lab.run("recover", "consul", expect=2)
    assert f"discarded: {lab.node(2)} (has no data)" in preview.stdout
    assert "use --yes to confirm it" in preview.stderr
    lab.run("recover", "consul", "--yes")
    kv(lab, "put", "other", "x")
    assert kv(lab, "get", "kept") == "before"
    lab.run("bootstrap", "consul")
    for _ in range(60):
        if not any(lab.verify("-k", "consul and (peers or autopilot)", expect=None).values()):
            break
        time.sleep(1)
    assert_consul_is_healthy(lab)
