"""Consul: certificates, access, backups, upgrades, recovery, and nodes that leave."""

import dataclasses
import os
import subprocess
from collections.abc import Mapping
from pathlib import Path
from types import SimpleNamespace
from typing import IO, Any, cast

import pytest
import yaml
from cryptography import x509
from cryptography.x509.oid import ExtendedKeyUsageOID

from provision.cluster.cluster import Cluster
from provision.cluster.connections import node_ssh
from provision.cluster.consul import access, backup, plans
from provision.cluster.consul.departure import _entries, _remaining_entries, quorum
from provision.cluster.consul.recover import Remains, observe
from provision.cluster.credentials import consul_tls
from provision.cluster.credentials.docker_tls import TlsFiles
from provision.cluster.steps.operation import ConsulOperation
from provision.errors import MachineError, UsageError
from provision.machines.driver import Endpoint
from provision.verify.checks.base import Answer, ClusterView, HttpRequest, HttpResponse, Node
from provision.verify.checks.consul import autopilot
from tests.declarations import declared
from tests.unit.cluster.static_cluster import static_cluster
from tests.unit.fake_nodes import FakeNodes


@pytest.fixture
def cluster(tmp_path: Path) -> Cluster:
    endpoints = {
        f"lab-node-{n}": Endpoint(f"192.0.2.{n}", "root", cluster_address=f"10.0.0.{n}")
        for n in (1, 2, 3, 4)
    }
    return static_cluster(tmp_path, endpoints, declared(nodes=4, managers=3))


def variables(cluster: Cluster) -> dict[str, object]:
    text = (cluster.store.directory / "group_vars" / "all" / "consul.yml").read_text()
    return dict(yaml.safe_load(text))


def test_consul_server_certificates_allow_server_and_client_authentication(
    cluster: Cluster,
) -> None:
    assert consul_tls.ensure(cluster) == ["lab-node-1", "lab-node-2", "lab-node-3"]
    files = consul_tls.files_of(cluster.store)
    pair, authority = files.read(files.server("lab-node-2")), files.read(files.authority)
    assert pair is not None and authority is not None
    assert pair.issued_by(authority)
    assert {"server.dc1.consul", "localhost", "127.0.0.1", "10.0.0.2", "192.0.2.2"} <= pair.names
    certificate = x509.load_pem_x509_certificate(pair.certificate.encode())
    purposes = certificate.extensions.get_extension_for_class(x509.ExtendedKeyUsage).value
    assert set(purposes) == {ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH}
    assert files.read(files.server("lab-node-4")) is None
    assert variables(cluster) == {
        "consul_secure": True,
        "consul_tls_files": str(files.directory),
    }
    for path in files.directory.rglob("*.pem"):
        assert path.stat().st_mode & 0o077 == 0


def test_only_outdated_certificates_of_consul_are_replaced(cluster: Cluster) -> None:
    consul_tls.ensure(cluster)
    assert consul_tls.ensure(cluster) == []
    variables_file = cluster.store.secrets.with_name("own.yml")
    variables_file.write_text("consul_datacenter: fra1\n")
    assert len(consul_tls.ensure(cluster)) == 3
    files = consul_tls.files_of(cluster.store)
    pair = files.read(files.server("lab-node-1"))
    assert pair is not None and "server.fra1.consul" in pair.names
    cluster.endpoints["lab-node-3"] = Endpoint("192.0.2.9", "root", cluster_address="10.0.0.3")
    assert consul_tls.ensure(cluster) == ["lab-node-3"]
    assert len(consul_tls.ensure(cluster, renew=True)) == 3
    assert {e.subject for e in consul_tls.expiries(cluster)} >= {"Consul's authority"}


def test_insecure_consul_has_no_certificates(cluster: Cluster) -> None:
    cluster.declaration = dataclasses.replace(cluster.declaration, insecure_consul=True)
    assert not consul_tls.ensure(cluster)
    assert variables(cluster) == {"consul_secure": False}
    assert consul_tls.expiries(cluster) == []
    with pytest.raises(UsageError, match="only on the loopback"):
        access.variables(cluster, None)


def test_certificates_can_be_issued_for_any_inventory(tmp_path: Path) -> None:
    inventory = tmp_path / "hosts.yml"
    document = {
        "consul_servers": {
            "hosts": {"alpha": {"ansible_host": "alpha.example", "cluster_address": "10.1.0.1"}},
            "vars": {"consul_datacenter": "fra1"},
        }
    }
    inventory.write_text(yaml.safe_dump(document))
    folder = tmp_path / "tls"
    assert consul_tls.issue_for_inventory(folder, [str(inventory)]) == ["alpha"]
    assert consul_tls.issue_for_inventory(folder, [str(inventory)]) == []
    files = TlsFiles(folder)
    pair = files.read(files.server("alpha"))
    assert pair is not None
    assert {"server.fra1.consul", "alpha.example", "10.1.0.1"} <= pair.names
    assert (folder / "ca-key.pem").stat().st_mode & 0o077 == 0
    inventory.write_text("swarm_workers: {hosts: {a: {}}}")
    with pytest.raises(UsageError, match="no group consul_servers"):
        consul_tls.issue_for_inventory(folder, [str(inventory)])


def test_the_environment_names_a_server_and_a_token_file(cluster: Cluster) -> None:
    consul_tls.ensure(cluster)
    values = access.variables(cluster, "2")
    assert values["CONSUL_HTTP_ADDR"] == "https://192.0.2.2:8501"
    file = Path(values["CONSUL_HTTP_TOKEN_FILE"])
    assert file.stat().st_mode & 0o077 == 0
    assert cluster.consul is not None
    assert file.read_text() == cluster.consul.operator
    inline = access.variables(cluster, None, management=True, inline=True)
    assert inline["CONSUL_HTTP_TOKEN"] == cluster.consul.management
    assert "CONSUL_HTTP_TOKEN_FILE" not in inline
    with pytest.raises(UsageError, match="lab-node-4 is a Consul client"):
        access.variables(cluster, "4")
    with pytest.raises(UsageError, match="no node 'lab-node-x'"):
        access.variables(cluster, "lab-node-x")


def test_repr_does_not_reveal_the_acl_seed(cluster: Cluster) -> None:
    assert cluster.consul is not None
    assert cluster.consul.seed not in repr(cluster.consul)
    assert cluster.store.read_secrets()["consul_acl_seed"] == cluster.consul.seed


def test_the_user_sees_what_a_recovery_discards() -> None:
    survivor, lost = (Node(f"n{n}", f"10.0.0.{n}", "manager", "server") for n in (1, 2))
    text = "\n".join(
        plans.recovery(Remains([], {survivor: "id"}, {lost.name: "cannot be reached"}))[0].details()
    )
    assert "kept: the data of n1" in text
    assert "discarded: n2 (cannot be reached)" in text
    assert "must not return with its old data" in text
    assert "lost" not in "\n".join(plans.recovery(Remains([], {survivor: "id"}, {}))[0].details())


def test_a_recovery_keeps_servers_with_either_kind_of_raft_log(
    cluster: Cluster, tmp_path: Path
) -> None:
    """Each server's data directory is a folder on this machine."""
    logs = {1: "raft.db", 2: "wal/00000000000000000001-0000000000000000.wal", 3: "raft.db"}
    for number, log in logs.items():
        data = tmp_path / f"data {number}"
        (data / "raft" / "wal").mkdir(parents=True)
        # The third server has started with an empty directory, and is in no raft configuration.
        (data / "raft" / log).write_bytes(b"\0id-1\0id-2\0" if number < 3 else bytes(100))
        (data / "node-id").write_text(f"id-{number}")
        variables_file = cluster.store.directory / "host_vars" / f"lab-node-{number}.yml"
        cluster.store.write_file(variables_file, f"consul_data_dir: {data}")

    class LocalNodes(FakeNodes):
        def run(self, node: str, command: str, stdin: str = "") -> Answer:
            result = subprocess.run(["sh", "-c", command], capture_output=True, text=True)
            return Answer(result.returncode, result.stdout, result.stderr)

    operation = SimpleNamespace(cluster=cluster, view=ClusterView(cluster.nodes, LocalNodes()))
    remains = observe(cast(ConsulOperation, operation))
    assert list(remains.survivors.values()) == ["id-1", "id-2"]
    assert remains.lost == {"lab-node-3": "has no data"}
    with pytest.raises(UsageError, match="no Consul server has its data"):
        plans.recovery(dataclasses.replace(remains, survivors={}))
    with pytest.raises(UsageError, match="has a quorum"):
        plans.recovery(dataclasses.replace(remains, quorum="n1 follows a leader"))


CLUSTER = cast(Cluster, object())


def servers_that_send(monkeypatch: pytest.MonkeyPatch, *snapshots: bytes) -> list[bytes]:
    """Simulate servers that send one snapshot per request. Return a list of those sent so far."""
    requested_snapshots: list[bytes] = []

    def run(
        cluster: Any, node: Any, script: str, stdin: bytes, *, stdout: IO[bytes] | None = None
    ) -> bytes:
        if stdout is not None:
            requested_snapshots.append(snapshots[len(requested_snapshots)])
            stdout.write(requested_snapshots[-1])
        elif stdin != b"complete":
            raise MachineError("unexpected EOF")
        return b"ID 2-100"

    monkeypatch.setattr(backup, "_run", run)
    monkeypatch.setattr(backup, "_curl_header", lambda cluster: b"\n")
    monkeypatch.setattr(backup, "find", lambda cluster, name: None)
    return requested_snapshots


def test_a_damaged_snapshot_is_requested_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    requested_snapshots = servers_that_send(monkeypatch, b"comp", b"", b"complete")
    assert backup.save(CLUSTER, tmp_path / "snap") == "ID 2-100"
    assert (tmp_path / "snap").read_bytes() == b"complete"
    assert len(requested_snapshots) == 3


def test_damaged_snapshots_do_not_replace_the_old_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "snap").write_bytes(b"old")
    servers_that_send(monkeypatch, b"comp", b"comp", b"comp")
    with pytest.raises(MachineError, match="unexpected EOF"):
        backup.save(CLUSTER, tmp_path / "snap")
    assert (tmp_path / "snap").read_bytes() == b"old"


SERVERS = [Node(f"n{n}", f"10.0.0.{n}", "manager", "server") for n in (1, 2, 3)]
REMOVED = Node("n4", "10.0.0.4", "worker", "client")
AUTOPILOT = "/v1/operator/autopilot/health"


def test_consuls_quorum_comes_from_autopilot() -> None:
    servers = [
        {"Name": "n1", "Voter": True, "Healthy": True},
        {"Name": "n2", "Voter": True, "Healthy": False},
        {"Name": "n3", "Voter": False, "Healthy": True},
    ]
    group = quorum(ClusterView(SERVERS, FakeNodes({AUTOPILOT: {"Servers": servers}})))
    assert group is not None
    assert group.members == {"n1": True, "n2": False}


def test_the_first_report_of_a_new_leader_is_awaited() -> None:
    class NewLeader(FakeNodes):
        def request(self, node: str, request: HttpRequest) -> HttpResponse:
            report = super().request(node, request)
            return report if len(self.requests) > 2 else HttpResponse(429, '{"Servers": null}')

    servers = [{"Name": node.name, "Voter": True, "Healthy": True} for node in SERVERS]
    responses = {AUTOPILOT: {"Servers": servers, "FailureTolerance": 1}}
    assert autopilot.findings(ClusterView(SERVERS, NewLeader(responses))) == []
    group = quorum(ClusterView(SERVERS, NewLeader(responses)))
    assert group is not None
    assert len(group.members) == len(SERVERS)


def test_a_cluster_without_consul_has_no_raft_group_of_servers() -> None:
    assert quorum(ClusterView(SERVERS, FakeNodes())) is None


def test_a_node_cannot_leave_while_consul_has_no_leader() -> None:
    with pytest.raises(MachineError, match="no leader"):
        quorum(ClusterView(SERVERS, FakeNodes({AUTOPILOT: "No cluster leader"})))


def test_all_entries_of_a_node_are_found_with_the_paths_that_remove_them() -> None:
    responses = {
        "/v1/operator/raft/configuration": {
            "Servers": [
                {"ID": "a", "Node": "n1", "Address": "10.0.0.1:8300"},
                {"ID": "b", "Node": "(unknown)", "Address": "10.0.0.4:8300"},
            ]
        },
        "/v1/agent/members": [{"Name": "n1", "Status": 1}, {"Name": "n4", "Status": 3}],
        "/v1/catalog/nodes": [{"Node": "n1"}, {"Node": "n4"}],
    }
    entries = _entries(ClusterView(SERVERS, FakeNodes(responses)), SERVERS[0], REMOVED)
    assert [entry.path for entry in entries] == [
        "/v1/operator/raft/peer?id=b",
        "/v1/agent/force-leave/n4?prune",
        "/v1/catalog/deregister",
    ]
    assert not list(_entries(ClusterView(SERVERS, FakeNodes(NO_ENTRIES)), SERVERS[0], REMOVED))


NO_ENTRIES: Mapping[str, Any] = {
    "/v1/operator/raft/configuration": {"Servers": []},
    "/v1/agent/members": [],
    "/v1/catalog/nodes": [],
}


def test_no_answer_counts_as_an_entry() -> None:
    """After a leader has left, the other servers answer with an error until the next election."""
    (entry,) = _remaining_entries(ClusterView(SERVERS, FakeNodes()), SERVERS[0], REMOVED)
    assert "connection refused" in entry.description
    assert entry.path == ""
    nodes = ClusterView(SERVERS, FakeNodes(NO_ENTRIES))
    assert _remaining_entries(nodes, SERVERS[0], REMOVED) == []


@pytest.mark.timeout(30)
def test_consul_gets_its_token_while_the_input_stays_open(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(node_ssh, "command", lambda *_: ["sh", "-c", "read token; exit 7"])
    reader, writer = os.pipe()
    with os.fdopen(reader, "rb") as stdin, os.fdopen(writer, "wb"):
        assert access.run_consul(cluster, ["members"], stdin=stdin) == 7
