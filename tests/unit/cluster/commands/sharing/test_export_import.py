"""Export and import of clusters between workspaces."""

import dataclasses
import json
from pathlib import Path

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.commands.down import down
from provision.cluster.commands.sharing import sealed
from provision.cluster.commands.sharing.exporting import SECRETS, Bundle, export
from provision.cluster.commands.sharing.importing import import_cluster
from provision.cluster.credentials import consul_tls, docker_tls
from provision.cluster.credentials.grants import Grants
from provision.cluster.steps.caller import Caller, calling
from provision.errors import DataError, UsageError
from provision.inventory import load_inventory
from provision.report.command_output import Lines
from tests.unit.cluster.commands.sharing.conftest import Make

PASSPHRASE = "correct horse battery"


@pytest.fixture(autouse=True)
def cheap(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sealed, "_COST", {"n": 1 << 10, "r": 8, "p": 1})


def exported(cluster: Cluster, person: str | None = None) -> str:
    return export(cluster.store.directory.parent.parent, "lab", PASSPHRASE, person).text


def files_of(cluster: Cluster) -> set[str]:
    root = cluster.store.directory
    return {path.relative_to(root).as_posix() for path in root.rglob("*") if path.is_file()}


def test_an_imported_cluster_has_the_same_nodes_in_the_same_roles(
    cluster: Cluster, tmp_path: Path
) -> None:
    result = import_cluster(tmp_path / "there", exported(cluster), PASSPHRASE)
    assert result.cluster.nodes == cluster.nodes
    assert result.keyless == ["web-1"]
    node, web = (result.cluster.endpoints[name] for name in ("lab-node-1", "web-1"))
    assert node.key_file == result.cluster.store.private_key
    assert node.key_file.read_text() == cluster.store.private_key.read_text()
    assert node.host_keys == cluster.endpoints["lab-node-1"].host_keys
    assert web.key_file is None
    assert result.cluster.store.known_hosts.read_text() == cluster.store.known_hosts.read_text()
    assert result.cluster.store.read_secrets() == cluster.store.read_secrets()
    hosts = load_inventory([str(result.cluster.store.inventory)]).hosts
    assert sorted(hosts) == sorted(cluster.endpoints)
    assert docker_tls.client_files(result.cluster, "web-1")


def test_keys_of_authorities_are_not_imported(cluster: Cluster, tmp_path: Path) -> None:
    result = import_cluster(tmp_path / "there", exported(cluster), PASSPHRASE)
    files = files_of(result.cluster)
    assert not {path for path in files if path.endswith("-key.pem")}
    assert {"tls/cert.pem", "tls/key.pem", "consul/cert.pem", "imported.json"} <= files
    store = result.cluster.store
    assert store.ensure_identity() != cluster.store.ensure_identity()
    for ensure in (docker_tls.ensure, consul_tls.ensure):
        with pytest.raises(UsageError, match="the key of the certificate authority"):
            ensure(result.cluster)


def test_files_are_private(cluster: Cluster, tmp_path: Path) -> None:
    result = import_cluster(tmp_path / "there", exported(cluster), PASSPHRASE)
    for name in files_of(result.cluster):
        mode = (result.cluster.store.directory / name).stat().st_mode
        assert mode & 0o077 == 0, name


def test_changes_of_imported_clusters_are_refused(cluster: Cluster, tmp_path: Path) -> None:
    workspace = tmp_path / "there"
    store = import_cluster(workspace, exported(cluster), PASSPHRASE).cluster.store
    home = f"imported.*:{cluster.store.directory.parent.parent}"
    with pytest.raises(UsageError, match=home), store.lock():
        pass
    with pytest.raises(UsageError, match="was imported"):
        export(workspace, "lab", PASSPHRASE)


def test_down_keeps_the_machines_of_an_imported_cluster(cluster: Cluster, tmp_path: Path) -> None:
    workspace = tmp_path / "there"
    store = import_cluster(workspace, exported(cluster), PASSPHRASE).cluster.store
    lines: list[str] = []
    with calling(Caller(output=Lines(lambda _, line: lines.append(line)))):
        assert down(workspace, "lab") == []
    assert "the machines still exist" in lines[0]
    assert not store.directory.exists()
    assert cluster.store.state_file.exists()


def test_a_person_gets_their_own_keys_and_nobody_elses(cluster: Cluster, tmp_path: Path) -> None:
    grant = Grants(cluster.store).add("ci")
    docker_tls.ensure(cluster)
    result = import_cluster(tmp_path / "there", exported(cluster, "ci"), PASSPHRASE)
    files = docker_tls.TlsFiles.of(result.cluster.store)
    for imported, granted in zip(files.client, grant.certificate, strict=True):
        assert imported.read_text() == granted.read_text()
    assert result.cluster.store.private_key.read_text() == grant.private_key.read_text()
    assert not result.keyless
    text = "".join(
        (result.cluster.store.directory / f).read_text() for f in files_of(result.cluster)
    )
    for secret in (
        cluster.store.private_key,
        docker_tls.TlsFiles.of(cluster.store).client[1],
        docker_tls.TlsFiles.of(cluster.store).authority[1],
        consul_tls.files_of(cluster.store).authority[1],
        grant.folder / "ca-key.pem",
    ):
        assert secret.read_text() not in text, secret


def test_a_persons_own_key_is_found_or_reported_as_missing(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIKQtxZ5kMATEsmSbDZ7yIbrXVIRA8sJ6/KeT4Bbilpay"
    Grants(cluster.store).add("ann", [key])
    text = exported(cluster, "ann")
    monkeypatch.setenv("HOME", str(tmp_path))
    without_key = import_cluster(tmp_path / "there", text, PASSPHRASE)
    assert len(without_key.keyless) == 4
    ssh = tmp_path / ".ssh"
    ssh.mkdir()
    (ssh / "mine").write_text("")
    (ssh / "mine.pub").write_text(f"{key} ann@laptop\n")
    with_key = import_cluster(tmp_path / "there", text, PASSPHRASE)
    assert {endpoint.key_file for endpoint in with_key.cluster.endpoints.values()} == {ssh / "mine"}
    other_key = tmp_path / "other"
    other_key.write_text("")
    with_other_key = import_cluster(tmp_path / "there", text, PASSPHRASE, ssh_key=other_key)
    assert {endpoint.key_file for endpoint in with_other_key.cluster.endpoints.values()} == {
        other_key
    }
    with pytest.raises(UsageError, match=r"the private key .* does not exist"):
        import_cluster(tmp_path / "there", text, PASSPHRASE, ssh_key=tmp_path / "none")


def test_an_import_never_overwrites_another_cluster(
    cluster: Cluster, tmp_path: Path, make_cluster: Make
) -> None:
    other = make_cluster(tmp_path / "there")
    before = {name: (other.store.directory / name).read_bytes() for name in files_of(other)}
    for take_over in (False, True):
        with pytest.raises(UsageError, match="another cluster 'lab', created in this workspace"):
            import_cluster(tmp_path / "there", exported(cluster), PASSPHRASE, take_over=take_over)
    # An imported cluster is not overwritten either.
    import_cluster(tmp_path / "third", exported(cluster), PASSPHRASE)
    with pytest.raises(UsageError, match="another cluster 'lab', imported from"):
        import_cluster(tmp_path / "third", exported(other), PASSPHRASE)
    assert before == {name: (other.store.directory / name).read_bytes() for name in before}


def test_a_cluster_cannot_be_imported_into_its_home_workspace(
    cluster: Cluster, tmp_path: Path
) -> None:
    text = exported(cluster)
    with pytest.raises(UsageError, match="already manages cluster 'lab'"):
        import_cluster(tmp_path / "home", text, PASSPHRASE)
    with pytest.raises(UsageError, match="this is cluster 'lab', not 'web'"):
        import_cluster(tmp_path / "there", text, PASSPHRASE, expected="web")


def test_a_newer_export_replaces_an_older_one(cluster: Cluster, tmp_path: Path) -> None:
    import_cluster(tmp_path / "there", exported(cluster), PASSPHRASE)
    with Cluster.open_for_change(cluster.store.root, "lab") as home:
        moved_endpoint = dataclasses.replace(home.endpoints["web-1"], address="192.0.2.10")
        home.endpoints["web-1"] = moved_endpoint
        home.save()
    result = import_cluster(tmp_path / "there", exported(cluster), PASSPHRASE)
    assert result.cluster.endpoints["web-1"].address == "192.0.2.10"


def test_taking_over_imports_the_identity_driver_and_grants(
    cluster: Cluster, tmp_path: Path
) -> None:
    Grants(cluster.store).add("ci")
    docker_tls.ensure(cluster)
    own_key = tmp_path / "own"
    own_key.write_text("")
    text = exported(cluster)
    result = import_cluster(tmp_path / "there", text, PASSPHRASE, take_over=True, ssh_key=own_key)
    imported = result.cluster
    assert list(result.people) == ["ci"]
    assert imported.store.ensure_identity() == cluster.store.ensure_identity()
    assert imported.driver.name == cluster.driver.name
    assert imported.nodes == cluster.nodes
    assert imported.endpoints["web-1"].key_file == own_key
    assert imported.shape.named[0].options["key"] == str(own_key)
    assert docker_tls.ensure(imported) == docker_tls.Issued(False, False, [])
    assert not imported.store.imported.exists()
    with pytest.raises(UsageError, match="ci's access to cluster 'lab', so the cluster cannot"):
        import_cluster(tmp_path / "more", exported(cluster, "ci"), PASSPHRASE, take_over=True)


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"files": {"../../outside": "x"}}, "an unexpected file"),
        ({"files": {"tls/../../outside": "x"}}, "an unexpected file"),
        ({"files": {"/etc/passwd": "x"}}, "an unexpected file"),
        ({"files": {"group_vars/all/tls.yml": "x"}}, "an unexpected file"),
        ({"files": {SECRETS: 'a: \'{{ lookup("pipe", "id") }}\''}}, "are not plain text"),
        ({"files": {SECRETS: "ansible_connection: local"}}, "contain 'ansible_connection'"),
        ({"files": {SECRETS: "- a"}}, "are not plain text"),
        ({"files": {SECRETS: "a: [1]"}}, "are not plain text"),
        ({"files": {"host_vars/n.yml": "ansible_connection: local"}}, "are not settings of"),
        ({"files": {"host_vars/n.yml": 'docker_source: "\\x7b{ x }}"'}}, "a template in host_vars"),
        ({"files": {"grants/ci/id.pub": "ssh-rsa {{x}}"}}, "a template in grants/ci/id.pub"),
        ({"ssh_keys": None}, "the export is not valid"),
        ({"origin": {}}, "the export is not valid"),
        ({"state": "{}"}, "the export is not valid"),
    ],
)
def test_an_export_with_unexpected_content_is_refused(
    cluster: Cluster, tmp_path: Path, change: dict[str, object], message: str
) -> None:
    document = json.loads(sealed.unseal(exported(cluster), PASSPHRASE))
    text = sealed.seal(json.dumps({**document, **change}).encode(), PASSPHRASE)
    with pytest.raises(DataError, match=message):
        import_cluster(tmp_path / "there", text, PASSPHRASE)
    assert not (tmp_path / "there").exists()


@pytest.mark.parametrize(
    "change",
    [
        {"address": "x\n  ProxyCommand rm"},
        {"address": "-oProxyCommand=x"},
        {"user": "-l"},
        {"host_keys": ["ssh-ed25519 AAAA\nhost key"]},
        {"jump_hosts": ["a,b c"]},
        {"port": "22\n"},
    ],
)
def test_an_endpoint_cannot_inject_ssh_configuration(cluster: Cluster, change: object) -> None:
    document = json.loads(sealed.unseal(exported(cluster), PASSPHRASE))
    state = json.loads(document["state"])
    state["machines"]["lab-node-1"]["endpoint"].update(change)
    document["state"] = json.dumps(state)
    with pytest.raises(DataError, match=r"the export is not valid: .* (cannot be|is not) a"):
        Bundle.load(json.dumps(document).encode())


def test_the_state_in_an_export_has_no_templates(cluster: Cluster) -> None:
    """Labels of nodes become variables in the inventory."""
    document = json.loads(sealed.unseal(exported(cluster), PASSPHRASE))
    state = json.loads(document["state"])
    state["declaration"]["nodes"][0]["labels"] = {"a": "{{ lookup('pipe', 'id') }}"}
    document["state"] = json.dumps(state)
    with pytest.raises(DataError, match="a template in state"):
        Bundle.load(json.dumps(document).encode())


def test_a_person_whose_access_is_revoked_gets_no_export(cluster: Cluster) -> None:
    grants = Grants(cluster.store)
    grants.mark_revoked(grants.add("ci"))
    with pytest.raises(UsageError, match="is revoked"):
        exported(cluster, "ci")
