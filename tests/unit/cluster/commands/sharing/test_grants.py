"""Grants: keys, certificates, and revocations that do not affect other people."""

import subprocess
from pathlib import Path

import pytest
import yaml

from provision.cluster.cluster import Cluster
from provision.cluster.commands.sharing import ssh_keys
from provision.cluster.credentials import docker_tls
from provision.cluster.credentials.grants import SPARE_AUTHORITIES, Grants
from provision.errors import UsageError


@pytest.fixture
def key_of_ann(tmp_path: Path) -> Path:
    make = ["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "ann@laptop", "-f"]
    subprocess.run([*make, str(tmp_path / "ann")], check=True)
    return tmp_path / "ann.pub"


def accepted(cluster: Cluster) -> str:
    docker_tls.ensure(cluster)
    return docker_tls.TlsFiles.of(cluster.store).accepted.read_text()


def people_with_access(cluster: Cluster) -> list[str]:
    text = cluster.store.secrets.with_name("access.yml").read_text()
    return [entry["name"] for entry in yaml.safe_load(text)["access_keys"]]


def test_a_grant_does_not_change_the_authorities_of_engines(
    cluster: Cluster, key_of_ann: Path
) -> None:
    before = accepted(cluster)
    assert before.count("BEGIN CERTIFICATE") == 1 + SPARE_AUTHORITIES
    Grants(cluster.store).add("ann", ssh_keys.read_public_keys(key_of_ann))
    assert sorted(accepted(cluster).split("-----")) == sorted(before.split("-----"))
    assert people_with_access(cluster) == ["ann"]


def test_a_revocation_removes_one_authority(cluster: Cluster) -> None:
    grants = Grants(cluster.store)
    for name in ("ann", "ci"):
        grants.add(name)
    before = accepted(cluster)
    ann = grants.find("ann")
    authority = (ann.folder / "ca.pem").read_text()
    grants.mark_revoked(ann)
    after = accepted(cluster)
    assert authority in before
    assert authority not in after
    assert before.count("BEGIN") - after.count("BEGIN") == 1
    assert people_with_access(cluster) == ["ci"]
    with pytest.raises(UsageError, match="is not complete"):
        grants.add("ann")
    grants.forget(ann)
    assert [grant.name for grant in grants.all()] == ["ci"]
    grants.add("ann")
    assert authority not in accepted(cluster)


def test_there_are_enough_authorities_for_all_people(cluster: Cluster) -> None:
    grants = Grants(cluster.store)
    names = [f"p{n}" for n in range(SPARE_AUTHORITIES + 2)]
    folders = [grants.add(name).folder for name in names]
    assert len({(folder / "ca.pem").read_text() for folder in folders}) == len(names)
    assert all((folder / "ca.pem").read_text() in accepted(cluster) for folder in folders)


def test_a_certificate_is_only_renewed_when_it_is_about_to_expire(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    grants = Grants(cluster.store)
    monkeypatch.setattr("provision.cluster.credentials.certificates.LEAF_DAYS", 20)
    old = grants.add("ann").certificate[0].read_text()
    key = grants.find("ann").ssh_keys
    monkeypatch.undo()
    renewed = grants.add("ann")
    assert renewed.certificate[0].read_text() != old
    assert renewed.ssh_keys == key
    assert grants.add("ann").certificate[0].read_text() == renewed.certificate[0].read_text()


def test_two_people_cannot_have_the_same_key(
    cluster: Cluster, key_of_ann: Path, tmp_path: Path
) -> None:
    grants, keys = Grants(cluster.store), ssh_keys.read_public_keys(key_of_ann)
    grants.add("ann", keys)
    with pytest.raises(UsageError, match="already belongs to ann"):
        grants.add("bob", keys)
    cluster_key = tmp_path / "own.pub"
    cluster_key.write_text(cluster.store.ensure_keypair())
    with pytest.raises(UsageError, match="already belongs to the cluster itself"):
        grants.add("bob", ssh_keys.read_public_keys(cluster_key))


@pytest.mark.parametrize("name", ["", "-x", "../up", "a/b", ".hidden", "a b", "x" * 65])
def test_invalid_names_of_people_are_refused(cluster: Cluster, name: str) -> None:
    with pytest.raises(UsageError, match="is not a valid name"):
        Grants(cluster.store).add(name)


def test_public_keys_are_read_from_files(key_of_ann: Path, tmp_path: Path) -> None:
    (key,) = ssh_keys.read_public_keys(key_of_ann)
    assert ssh_keys.format_fingerprint(key).startswith("ED25519 SHA256:")
    assert ssh_keys.find_private_key([key], tmp_path) == tmp_path / "ann"
    with pytest.raises(UsageError, match="is a private key"):
        ssh_keys.read_public_keys(key_of_ann.with_suffix(""))
    for text in ("hello", f'command="rm" {key}', "ssh-ed25519 AAAA", "# only a comment"):
        (tmp_path / "odd.pub").write_text(text + "\n")
        with pytest.raises(UsageError):
            ssh_keys.read_public_keys(tmp_path / "odd.pub")


def test_files_are_private(cluster: Cluster) -> None:
    folder = Grants(cluster.store).add("ann").folder
    assert all(path.stat().st_mode & 0o077 == 0 for path in folder.iterdir())
