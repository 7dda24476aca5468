"""Consul runs on each node, and all agents form one healthy cluster."""

from collections.abc import Sequence
from typing import Any

from provision.access.repairs import BOOTSTRAP, BOOTSTRAP_CONSUL
from provision.access.view import ClusterView
from provision.verify.checks import registered
from provision.verify.checks.base import Check
from provision.verify.checks.formation import not_formed
from provision.verify.parallel import ParallelChecks
from provision.verify.suite.support import (
    as_root,
    expect_pass,
    expect_service,
    fail_if,
    fail_with,
    listening,
)

CONFIG_DIRECTORY = "/etc/consul.d"
PROXY = "provision-consul-proxy"


def test_service_runs_and_starts_at_boot(host: Any, cluster: ClusterView) -> None:
    expect_service(host, cluster, "consul")


def test_http_api_is_on_loopback_only(host: Any) -> None:
    addresses = listening(host, 8500)
    if proxy_address := _proxy_address(host):
        problem = f"does not offer Consul to its containers at {proxy_address}:8500"
        fail_if(proxy_address not in addresses, host, problem, repair=BOOTSTRAP_CONSUL)
        problem = f"does not start {PROXY} at boot"
        fail_if(not host.service(PROXY).is_enabled, host, problem, repair=BOOTSTRAP_CONSUL)
        addresses.remove(proxy_address)
    fail_if(not addresses, host, "does not serve Consul's HTTP API", repair=BOOTSTRAP)
    problem = f"serves Consul's HTTP API on {', '.join(addresses)} instead of only 127.0.0.1"
    fail_if(addresses != ["127.0.0.1"], host, problem, repair=BOOTSTRAP_CONSUL)


def _proxy_address(host: Any) -> str:
    """Return the address at which containers reach the agent, or "" without that setting."""
    unit = f"/etc/systemd/system/{PROXY}.service"
    return str(host.run(f"sed -n 's/^ExecStart=.* //p' {unit}").stdout).strip()


def test_secrets_are_private(host: Any) -> None:
    find_secrets = f"grep -lrE 'encrypt|PRIVATE KEY' {CONFIG_DIRECTORY}"
    find_token = f"find {CONFIG_DIRECTORY} -name 00-provision-token.hcl"
    files = host.check_output(
        f"({find_secrets}; {find_token}) | xargs -r -I% find % -perm /o=rwx"
    ).strip()
    problem = "lets all its users read Consul's secrets"
    fail_if(
        bool(files),
        host,
        problem,
        files,
        repair=as_root(host, "chmod", "o=", *files.splitlines(), to="make them private"),
    )


def test_formed(cluster: ClusterView) -> None:
    """Run instead of all other checks in this file if this part was never formed."""
    fail_with(not_formed(part, cluster.unformed) for part in cluster.unformed if part == "consul")


def cluster_checks(view: ClusterView) -> Sequence[Check]:
    return registered.for_verify(view, "consul")


def test_cluster(check: Check, checks: ParallelChecks) -> None:
    expect_pass(check, checks)
