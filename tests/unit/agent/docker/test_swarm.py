"""Test the certificates, settings, nodes and networks of a swarm."""

import datetime as dt
import time

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from provision.agent.docker import networks
from provision.agent.docker.engine_api import Engine
from provision.agent.docker.swarm import (
    Membership,
    authority_digest,
    find_node,
    swarm_of_certificate,
    update_object,
)
from provision.agent.docker.swarm_spec import differences, other_swarm, with_settings
from provision.agent.modules import docker_network, docker_node, docker_swarm
from provision.agent.task import ModuleFailed


def certificate(path, cluster):
    """Write a node certificate. Its O is the swarm, its OU the role, and its CN the node."""
    key = ec.generate_private_key(ec.SECP256R1())
    names = [(NameOID.ORGANIZATION_NAME, cluster)] if cluster else []
    names += [(NameOID.ORGANIZATIONAL_UNIT_NAME, "swarm-worker"), (NameOID.COMMON_NAME, "node")]
    issuer = [x509.NameAttribute(NameOID.COMMON_NAME, "swarm-ca")]
    now = dt.datetime(2030, 1, 1, tzinfo=dt.UTC)
    node_certificate = (
        x509.CertificateBuilder()
        .subject_name(x509.Name([x509.NameAttribute(oid, text) for oid, text in names]))
        .issuer_name(x509.Name(issuer))
        .public_key(key.public_key())
        .serial_number(2**150)
        .not_valid_before(now)
        .not_valid_after(now + dt.timedelta(days=90))
        .sign(key, hashes.SHA256())
    )
    path.parent.mkdir(parents=True, exist_ok=True)
    pem = node_certificate.public_bytes(serialization.Encoding.PEM)
    path.write_bytes(pem + b"-----BEGIN CERTIFICATE-----\nnot read\n-----END CERTIFICATE-----\n")


def test_the_swarm_is_read_from_the_certificate(tmp_path):
    certificate(tmp_path / "a.crt", "lt5umbhwa07rnxzgj32yct3o3")
    assert swarm_of_certificate(str(tmp_path / "a.crt")) == "lt5umbhwa07rnxzgj32yct3o3"


@pytest.mark.parametrize(
    "content", ["", "garbage", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"]
)
def test_an_invalid_certificate_is_ignored(tmp_path, content):
    (tmp_path / "bad.crt").write_text(content)
    assert swarm_of_certificate(str(tmp_path / "bad.crt")) is None
    assert swarm_of_certificate(str(tmp_path / "none.crt")) is None
    certificate(tmp_path / "plain.crt", "")
    assert swarm_of_certificate(str(tmp_path / "plain.crt")) is None


def test_a_worker_reads_its_swarm_from_its_certificate(tmp_path):
    certificate(tmp_path / "swarm" / "certificates" / "swarm-node.crt", "mine")
    swarm = {"LocalNodeState": "active", "NodeID": "n", "ControlAvailable": False}
    membership = Membership({"Name": "w", "DockerRootDir": str(tmp_path), "Swarm": swarm})
    assert (membership.cluster_id, membership.active, membership.manager) == ("mine", True, False)
    inactive = {"LocalNodeState": "inactive", "NodeID": ""}
    assert Membership({"DockerRootDir": str(tmp_path), "Swarm": inactive}).cluster_id is None


def test_a_join_token_of_another_swarm_is_reported(tmp_path):
    folder = tmp_path / "swarm" / "certificates"
    certificate(folder / "swarm-node.crt", "mine")
    (folder / "swarm-root-ca.crt").write_text("this swarm's CA\n")
    swarm = {"LocalNodeState": "active", "NodeID": "n"}
    membership = Membership({"DockerRootDir": str(tmp_path), "Swarm": swarm})
    digest = authority_digest(str(folder / "swarm-root-ca.crt"))
    assert digest is not None
    assert len(digest) == 50
    assert other_swarm(membership, {"join_token": f"SWMTKN-1-{digest}-secret"}) == []
    error = other_swarm(membership, {"join_token": f"SWMTKN-1-{'0' * 50}-secret"})
    assert "is in swarm mine" in error[0]
    assert "secret" not in error[0]


@pytest.mark.parametrize(
    ("state", "advice"), [("pending", "2377"), ("error", "journalctl"), ("locked", "unlock")]
)
def test_the_error_for_a_broken_node_has_a_hint(state, advice, tmp_path):
    swarm = {"LocalNodeState": state, "Error": "because"}
    membership = Membership({"Name": "w", "DockerRootDir": str(tmp_path), "Swarm": swarm})
    message = membership.trouble().message
    assert state in message
    assert "because" in message
    assert advice in message
    assert "force" not in message


def swarm_args(**args):
    return docker_swarm.SPEC.validate(args, on_node=True)


def test_differing_swarm_settings_are_found():
    spec = {"Name": "default", "Labels": {}, "Raft": {"ElectionTick": 10}, "CAConfig": {}}
    args = swarm_args(election_tick=20, labels={"a": 1}, autolock_managers=False)
    assert differences(spec, args) == {
        "labels": ({}, {"a": "1"}),
        "election_tick": (10, 20),
    }
    new_spec = with_settings(spec, args)
    assert new_spec["Raft"] == {"ElectionTick": 20}
    assert spec["Raft"] == {"ElectionTick": 10}
    assert differences(new_spec, args) == {}


def test_the_ca_key_is_only_sent_with_a_rotation():
    spec = {"CAConfig": {"ForceRotate": 1}}
    args = {"signing_ca_key": "key", "ca_force_rotate": 1}
    assert "SigningCAKey" not in with_settings(spec, swarm_args(**args))["CAConfig"]
    args["ca_force_rotate"] = 2
    assert with_settings(spec, swarm_args(**args))["CAConfig"]["SigningCAKey"] == "key"


@pytest.mark.parametrize(
    ("args", "labels"),
    [
        ({}, {"a": "1", "b": "2"}),
        ({"labels": {"b": 3}}, {"a": "1", "b": "3"}),
        ({"labels_to_remove": ["a", "z"]}, {"b": "2"}),
        ({"labels": {"a": 9}, "labels_to_remove": ["a"]}, {"a": "9", "b": "2"}),
        ({"labels": {"c": None}, "labels_state": "replace"}, {"c": ""}),
        ({"labels_state": "replace"}, {}),
    ],
)
def test_node_labels_are_merged_or_replaced(args, labels):
    spec = {"Labels": {"a": "1", "b": "2"}, "Role": "worker", "Availability": "drain"}
    validated = docker_node.SPEC.validate({"hostname": "h", **args}, on_node=True)
    new_spec = docker_node.changed_spec(spec, validated)
    assert new_spec == dict(spec, Labels=labels)


def test_an_ambiguous_node_name_is_refused(fake):
    def node(identity, name, state):
        return {
            "ID": identity,
            "Description": {"Hostname": name},
            "Spec": {"Role": "worker"},
            "Status": {"State": state},
        }

    nodes = [node("id1", "one", "down"), node("id2", "one", "ready"), node("id3", "two", "ready")]
    fake.answers["GET", "/nodes"] = (200, nodes)
    engine = Engine(fake.host)
    assert (find_node(engine, "two") or {})["ID"] == "id3"
    assert (find_node(engine, "id1") or {})["ID"] == "id1"
    assert find_node(engine, "three") is None
    with pytest.raises(ModuleFailed, match=r"id1 \(worker, down\), id2 \(worker, ready\)"):
        find_node(engine, "one")


def test_an_update_is_retried_after_a_conflict(fake):
    index = [0]

    def current(body):
        index[0] += 1
        return {"Version": {"Index": index[0]}, "Spec": {"N": index[0]}}

    fake.answers["GET", "/nodes/n"] = (200, current)
    fake.answers["POST", "/nodes/n/update"] = (
        500,
        {"message": "rpc error: code = Unknown desc = update out of sequence"},
    )
    with pytest.raises(ModuleFailed, match="out of sequence"):
        update_object(Engine(fake.host), "/nodes/n", lambda node: node["Spec"])
    updates = [(query["version"], body) for method, _, _, query, body in fake.requests if query]
    assert updates == [(str(number), {"N": number}) for number in range(1, 6)]


def without_leader_once(fake, then):
    """Answer the first request for the node with an error, because the swarm has no leader."""

    def refuse(body):
        fake.answers["GET", "/nodes/n"] = (200, then)
        return {"message": "rpc error: code = Unknown desc = The swarm does not have a leader."}

    fake.answers["GET", "/nodes/n"] = (500, refuse)


def test_a_role_change_waits_for_a_leader_election(fake):
    """Demoting the leader causes an election."""
    swarm = {"LocalNodeState": "active", "ControlAvailable": True}
    fake.answers["GET", "/info"] = (200, {"Name": "one", "Swarm": swarm})
    without_leader_once(fake, {"ID": "n", "Spec": {"Role": "worker"}})
    deadline = time.monotonic() + 60
    node = docker_node._wait_for_role(Engine(fake.host), "/nodes/n", "worker", deadline)
    assert node == {"ID": "n", "Spec": {"Role": "worker"}}
    without_leader_once(fake, {})
    with pytest.raises(ModuleFailed, match="does not have a leader"):
        docker_node._wait_for_role(Engine(fake.host), "/nodes/n", "worker", time.monotonic())


def test_a_manager_can_demote_itself(fake):
    swarm = {"LocalNodeState": "active", "ControlAvailable": False}
    fake.answers["GET", "/info"] = (200, {"Name": "one", "Swarm": swarm})
    fake.answers["GET", "/nodes/n"] = (503, {"message": "This node is not a swarm manager."})
    deadline = time.monotonic() + 60
    assert docker_node._wait_for_role(Engine(fake.host), "/nodes/n", "worker", deadline) is None


@pytest.mark.parametrize(
    ("fields", "is_removed"),
    [
        ({"Containers": None}, False),
        ({"Containers": {}}, True),
        ({}, False),
        ({"Peers": [{"Name": "one", "IP": "192.0.2.1"}]}, True),
        ({"Scope": "local", "Containers": {}}, False),
    ],
)
def test_a_removed_network_is_recognized_in_the_lists_of_old_and_new_engines(fields, is_removed):
    assert networks.is_removed({"Scope": "swarm"} | fields) is is_removed


def network_args(**args):
    return docker_network.SPEC.validate({"name": "n", **args}, on_node=True)


OVERLAY = {
    "Name": "n",
    "Id": "x",
    "Driver": "overlay",
    "Scope": "swarm",
    "Attachable": True,
    "Options": {"com.docker.network.driver.overlay.vxlanid_list": "4097"},
    "Labels": {"a": "1", "other": "x"},
    "IPAM": {"Driver": "default", "Config": [{"Subnet": "10.0.1.0/24", "Gateway": "10.0.1.1"}]},
}


@pytest.mark.parametrize(
    ("requested", "changed"),
    [
        ({}, []),
        ({"attachable": True, "scope": "swarm", "labels": {"a": 1}}, []),
        ({"ipam_config": [{"subnet": "10.0.1.0/24"}]}, []),
        ({"ipam_config": [{"subnet": "10.0.1.0/24", "gateway": "10.0.1.1"}]}, []),
        ({"ipam_config": [{"subnet": "10.0.2.0/24"}]}, ["ipam_config"]),
        ({"ipam_config": [{"subnet": "10.0.1.0/24", "gateway": "10.0.1.9"}]}, ["ipam_config"]),
        ({"attachable": False}, ["attachable"]),
        ({"internal": True}, ["internal"]),
        ({"labels": {"a": 2}}, ["labels"]),
        ({"driver_options": {"encrypted": ""}}, ["driver_options"]),
        ({"driver": "bridge"}, ["driver"]),
    ],
)
def test_differing_network_settings_are_found(requested, changed):
    args = network_args(**{"driver": "overlay", **requested})
    assert list(networks.differences(OVERLAY, args)) == changed


def test_an_invalid_subnet_is_refused():
    with pytest.raises(ModuleFailed, match=r"10\.0\.1\.0/64"):
        networks.differences(
            OVERLAY, network_args(driver="overlay", ipam_config=[{"subnet": "10.0.1.0/64"}])
        )
