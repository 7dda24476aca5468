"""The lists of each file of checks in 0.7.0. ``verify.checks.registered`` replaces them."""

from __future__ import annotations

from provision.access.consul_tokens import ConsulTokens
from provision.access.view import ClusterView
from provision.verify.checks import (
    addresses,
    consul,
    consul_security,
    containers,
    data_disks,
    installed,
    network,
    network_agents,
    overlay,
    programs,
    registered,
    services,
    swarm,
    task_containers,
    tls,
    versions,
)
from provision.verify.checks.base import Check

ADDRESSES = (addresses.advertised, addresses.restriction)
CONSUL = (
    consul.leader,
    consul.autopilot,
    consul.peers,
    consul.members,
    consul.kv,
    consul.dns,
    consul.encryption,
    consul.snapshot,
)
CONSUL_SECURITY = (
    consul_security.plain_rpc,
    consul_security.https,
    consul_security.acl,
    consul_security.tokens,
)
CONTAINERS = (containers.network,)
NETWORK = (network.ports, network.mtu)
NETWORK_AGENTS = (network_agents.gossip, network_agents.interfaces)
OVERLAY = (overlay.overlay,)
PROGRAMS = (programs.disk, programs.started)
SERVICES = (
    data_disks.room,
    task_containers.tasks,
    services.replicas,
    services.restarts,
    services.data,
)
SWARM = (swarm.active, swarm.identity, swarm.nodes, swarm.write, swarm.network)
TLS = (tls.tls, tls.renewal)
VERSIONS = (versions.consul, versions.docker)


def consul_checks(consul: ConsulTokens | None) -> tuple[Check, ...]:
    return registered.for_consul(consul)


def installed_checks(view: ClusterView) -> tuple[Check, ...]:
    return (installed.helpers, installed.registry) if view.registry else (installed.helpers,)
