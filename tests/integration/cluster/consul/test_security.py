"""Secure a Consul cluster, and replace its keys, tokens and certificates.

The tests share one cluster and depend on their order.
"""

import re
import ssl
import urllib.request
from collections.abc import Callable
from pathlib import Path

import pytest

from provision.access.consul_tokens import ConsulTokens
from provision.verify.checks import consul_security
from provision.verify.checks.base import ClusterView
from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.consul.queries import assert_consul_is_healthy, kv, secrets
from tests.integration.command_line import changes

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.scenario, pytest.mark.timeout(900)]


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
