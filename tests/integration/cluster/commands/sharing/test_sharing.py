"""Share a cluster with other people, and revoke their access.

The tests share one cluster with two drivers and depend on their order. The last test removes it.
"""

import json
import re
import socket
import ssl
import subprocess
from typing import Any

import docker
import pytest
import yaml

from provision.access.consul_tokens import ConsulTokens
from tests.integration.cluster.commands.sharing.conftest import SharedCluster, Workspace
from tests.integration.command_line import changes

pytestmark = [pytest.mark.node, pytest.mark.long, pytest.mark.scenario, pytest.mark.timeout(1800)]


def dockerd_process_id(workspace: Workspace, node: str) -> str:
    """Return the process ID of a node's dockerd, which changes with every restart."""
    return workspace.ssh(node, "pidof dockerd").stdout.strip()


def test_clusters_created_at_the_same_time_have_separate_networks_and_secrets(
    shared: SharedCluster,
) -> None:
    states = [
        json.loads((workspace.state / "state.json").read_text())
        for workspace in (shared.home, shared.other)
    ]
    assert states[0]["subnet"] != states[1]["subnet"]
    for file in ("id", "id_ed25519", "tls/ca.pem", "group_vars/all/secrets.yml"):
        contents = [
            (workspace.state / file).read_text() for workspace in (shared.home, shared.other)
        ]
        assert contents[0] != contents[1], file


def test_nodes_of_different_drivers_form_one_cluster(shared: SharedCluster) -> None:
    assert "checks passed" in shared.home.run("verify").stdout
    machines = shared.home.run("machine", "ls", "--format", "{{.Name}} {{.DriverName}}").stdout
    assert f"{shared.node} docker\n" in machines
    assert f"{shared.server} static\n" in machines
    assert (
        "did not create this server"
        in shared.home.run("machine", "stop", shared.server, expect=2).stderr
    )


def test_grant_gives_access_without_restarting_engines(shared: SharedCluster) -> None:
    nodes = (shared.node, shared.server)
    processes = [dockerd_process_id(shared.home, node) for node in nodes]
    ann = shared.workspace("ann")
    (ann.folder / ".ssh").mkdir(mode=0o700)
    key = ann.folder / ".ssh" / "id_ed25519"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", str(key)], check=True)
    result = shared.home.run("cluster", "grant", "ann", "--ssh-key", str(key), expect=2)
    assert "is a private key" in result.stderr
    shared.home.run("cluster", "grant", "ann", "--ssh-key", f"{key}.pub")
    shared.home.run("cluster", "grant", "ci")
    assert [dockerd_process_id(shared.home, node) for node in nodes] == processes
    assert {
        line.split()[0] for line in shared.home.run("cluster", "grants").stdout.splitlines()
    } == ({"NAME", "ann", "ci"})
    for name in ("ann", "ci"):
        file = shared.root / f"{name}.cluster"
        shared.home.run("cluster", "export", "--for", name, str(file))
        assert file.stat().st_mode & 0o777 == 0o600
        workspace = shared.workspace(name)
        workspace.run("cluster", "import", str(file))
        for node in nodes:
            assert workspace.ssh(node, "hostname").stdout.strip() == node
            assert workspace.docker(node, "info", "--format", "{{.Name}}").stdout.strip() == node


def test_an_imported_cluster_can_be_used_but_not_changed(shared: SharedCluster) -> None:
    ci = shared.workspace("ci")
    assert "imported from" in ci.run("status").stdout.splitlines()[0]
    assert "checks passed" in ci.run("verify", "-k", "swarm or tls or acl").stdout
    for command in (
        ("up", "--nodes", "2"),
        ("bootstrap",),
        ("machine", "stop", shared.node),
        ("machine", "rm", "-f", shared.node),
        ("machine", "regenerate-certs", "-f", "--client-certs", shared.node),
        ("cluster", "grant", "bob"),
        ("cluster", "export", "again"),
    ):
        assert "was imported" in ci.run(*command, expect=2).stderr
    assert "Ready" in ci.docker(shared.node, "node", "ls").stdout
    ci.run("down", "--yes")
    assert not ci.state.exists()
    ci.run("cluster", "import", str(shared.root / "ci.cluster"))
    assert ci.ssh(shared.node, "true").returncode == 0


def test_import_explains_wrong_passphrases_and_damaged_files(shared: SharedCluster) -> None:
    ann, file = shared.workspace("ann"), shared.root / "ann.cluster"
    stranger = shared.workspace("stranger")
    wrong_passphrase = stranger.run(
        "cluster", "import", str(file), expect=2, env={"PROVISION_PASSPHRASE": "another passphrase"}
    )
    assert "the passphrase is wrong" in wrong_passphrase.stderr
    no_passphrase = stranger.run(
        "cluster", "import", str(file), expect=2, env={"PROVISION_PASSPHRASE": ""}
    )
    assert "--passphrase-file" in no_passphrase.stderr
    lines = file.read_text().splitlines()
    lines[3] = lines[3][::-1]
    damaged = shared.root / "changed.cluster"
    damaged.write_text("\n".join(lines))
    assert "is damaged" in stranger.run("cluster", "import", str(damaged), expect=4).stderr
    assert not stranger.state.exists()
    own_cluster = shared.home.run("cluster", "import", str(file), expect=2)
    assert "already manages cluster" in own_cluster.stderr
    passphrase_file = shared.root / "passphrase"
    passphrase_file.write_text("correct horse battery\n")
    ann.run(
        *("cluster", "import", "--passphrase-file", str(passphrase_file), str(file)),
        env={"PROVISION_PASSPHRASE": ""},
    )


def test_every_node_refuses_a_revoked_person(shared: SharedCluster) -> None:
    ann, ci = shared.workspace("ann"), shared.workspace("ci")
    tokens = join_tokens(shared)
    assert request_tokens(shared, ann).startswith("HTTP/1.0 200")
    token_options = ("-description", "of a program", "-policy-name", "global-management")
    shared.home.run("consul", "--management", "acl", "token", "create", *token_options)
    shared.other.run("machine", "stop", shared.server)
    # While one node is stopped, the other one already refuses access. The command reports what is
    # left to do.
    unfinished = shared.home.run("cluster", "revoke", "ann", expect=4)
    assert f"{shared.server} cannot be reached: " in unfinished.stderr
    assert "again to continue" in unfinished.stderr
    assert "revocation incomplete" in shared.home.run("cluster", "grants").stdout
    assert_access_is_refused(ann, shared.node)
    shared.other.run("machine", "start", shared.server)
    revoked = shared.home.run("cluster", "revoke", "ann")
    assert "'of a program' is still valid, because provision did not create it" in revoked.stdout
    assert "these people need a new export to use Consul: ci" in revoked.stdout
    for node in (shared.node, shared.server):
        assert_access_is_refused(ann, node)
        assert ci.ssh(node, "hostname").stdout.strip() == node
        assert ci.docker(node, "info", "--format", "{{.Name}}").stdout.strip() == node
    assert [
        line.split()[0] for line in shared.home.run("cluster", "grants").stdout.splitlines()
    ] == (["NAME", "ci"])
    assert set(join_tokens(shared)).isdisjoint(tokens)
    assert "checks passed" in shared.home.run("verify").stdout
    # Consul refuses the revoked certificate. It also refuses the revoked tokens when they are sent
    # with a valid certificate.
    with pytest.raises(OSError):
        request_tokens(shared, ann)
    new_export = shared.root / "new-ci.cluster"
    shared.home.run("cluster", "export", "--for", "ci", str(new_export))
    ci.run("cluster", "import", str(new_export))
    assert request_tokens(shared, ci).startswith("HTTP/1.0 200")
    assert request_tokens(shared, ci, secrets_of=ann).startswith("HTTP/1.0 403")
    keys = shared.home.run("consul", "keyring", "-list").stdout
    assert secrets(ci)["consul_gossip_key"] in keys
    assert secrets(ann)["consul_gossip_key"] not in keys


def secrets(workspace: Workspace) -> dict[str, str]:
    """Return the Consul secrets in a person's export."""
    secrets: dict[str, str] = yaml.safe_load(
        (workspace.state / "group_vars/all/secrets.yml").read_text()
    )
    return secrets


def request_tokens(
    shared: SharedCluster, workspace: Workspace, secrets_of: Workspace | None = None
) -> str:
    """Request the list of tokens from Consul over the network, as any program can.

    Parameters:
        workspace: the workspace of the person whose certificate is used.
        secrets_of: the workspace with the management token; by default the same one.

    Raises:
        OSError: Consul accepts no connection with this certificate.
    """
    token = ConsulTokens(secrets(secrets_of or workspace)["consul_acl_seed"]).management
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.load_cert_chain(
        workspace.state / "consul" / "cert.pem", workspace.state / "consul" / "key.pem"
    )
    address = shared.home.run("machine", "ip", shared.node).stdout.strip()
    with (
        socket.create_connection((address, 8501), timeout=10) as tcp,
        context.wrap_socket(tcp) as connection,
    ):
        connection.sendall(
            f"GET /v1/acl/tokens HTTP/1.0\r\nX-Consul-Token: {token}\r\n\r\n".encode()
        )
        return connection.recv(64).decode()


def assert_access_is_refused(workspace: Workspace, node: str) -> None:
    ssh_result = workspace.ssh(node, "true")
    assert ssh_result.returncode == 255
    assert "Permission denied" in ssh_result.stderr
    docker_result = workspace.docker(node, "info")
    assert re.search(
        "remote error: tls: .*certificate", docker_result.stderr + docker_result.stdout
    )


def join_tokens(shared: SharedCluster) -> list[str]:
    tokens = [
        shared.home.ssh(shared.node, f"docker swarm join-token -q {role}").stdout.strip()
        for role in ("manager", "worker")
    ]
    assert all(token.startswith("SWMTKN-") for token in tokens)
    return tokens


def test_import_with_take_over_moves_a_cluster(shared: SharedCluster) -> None:
    file = shared.root / "all.cluster"
    exported = shared.home.run("cluster", "export", str(file))
    assert f"your own SSH key for {shared.server}" in exported.stderr
    new_owner = shared.workspace("heir")
    new_owner.run("cluster", "import", str(file))
    assert new_owner.ssh(shared.node, "hostname").stdout.strip() == shared.node
    key = shared.other.state / "id_ed25519"
    result = new_owner.run("cluster", "import", "--take-over", "--ssh-key", str(key), str(file))
    assert "these people still have access: ci" in result.stdout
    assert changes(new_owner.run("up").stdout) == 0
    network = docker.from_env().networks.get(f"provision-{shared.home.cluster}")
    network.disconnect(shared.server, force=True)
    assert "ci would keep access" in new_owner.run("down", "--yes", expect=2).stderr
    removal = new_owner.run("node", "remove", "--force", "--yes", shared.server)
    assert "may accept ci" in removal.stdout + removal.stderr
    assert f"{shared.node}: removed" in new_owner.run("down", "--yes").stdout
    label: dict[str, Any] = {"label": f"provision.cluster={shared.home.cluster}"}
    assert docker.from_env().containers.list(all=True, filters=label) == []
    assert docker.from_env().containers.get(shared.server).status == "running"
    shared.home.run("down", "--yes", "--forget")
