"""A takeover keeps the cluster's settings, and lets none of them act on this machine unseen."""

import pytest

from provision.cluster.commands.sharing import sealed
from provision.cluster.commands.sharing.exporting import export
from provision.cluster.commands.sharing.importing import import_cluster
from provision.cluster.credentials.grants import Grants
from provision.cluster.node_variables import written_variables
from provision.errors import UsageError
from provision.inventory.vault import Vault

PASSPHRASE = "correct horse battery"


@pytest.fixture
def move(cluster, tmp_path, monkeypatch):
    """Return a function that adds files to the cluster, exports it and imports it elsewhere."""
    monkeypatch.setattr(sealed, "_COST", {"n": 1 << 10, "r": 8, "p": 1})

    def move(files, *, take_over=True, person=None):
        for path, text in files.items():
            cluster.store.write_file(cluster.store.directory / path, text)
        text = export(cluster.store.root, "lab", PASSPHRASE, person).text
        return import_cluster(tmp_path / "there", text, PASSPHRASE, take_over=take_over)

    return move


FILES = {
    "group_vars/all/own.yml": "docker_log_max_size: 7m\nteam: blue\ntag: !unsafe '{{.Name}}'\n",
    "group_vars/all/monitoring.yml": "monitoring: true\nmonitoring_host: lab-node-2\n",
    "group_vars/all/proxies.yml": "proxy_environment: {http_proxy: 'http://proxy:3128'}\n",
    "group_vars/all/registry.yml": "registry_port: 5001\nregistry_tls_files: /old/registry\n",
    "registry/ca-key.pem": "the key",
}


def test_a_takeover_keeps_the_settings_and_the_registry(move):
    move(FILES, take_over=False)
    imported = move({})
    store, variables = imported.cluster.store, written_variables(imported.cluster, "lab-node-1")
    expected = {
        "docker_log_max_size": "7m",
        "team": "blue",
        "tag": "{{.Name}}",
        "monitoring_host": "lab-node-2",
        "proxy_environment": {"http_proxy": "http://proxy:3128"},
        "registry_port": 5001,
        "registry_tls_files": str(store.directory / "registry"),
        "docker_tls_keep": None,
    }
    assert {name: variables.get(name) for name in expected} == expected
    assert "!unsafe" in store.secrets.with_name("own.yml").read_text()
    assert (store.directory / "registry/ca-key.pem").read_text() == "the key"
    assert not imported.unreviewed


@pytest.mark.parametrize("person", [None, "ann"])
def test_a_guest_gets_no_settings_and_no_key_of_the_registry(cluster, move, person):
    Grants(cluster.store).add("ann")
    folder = move(FILES, take_over=False, person=person).cluster.store.directory
    assert not any((folder / path).exists() for path in FILES)


@pytest.mark.parametrize(
    "text",
    [
        "risky: \"{{ lookup('pipe', 'true') }}\"",
        'risky: ["\\x7b{ 1 }}"]',
        "ansible_ssh_executable: /risky",
        "docker_tls_files: /risky",
        "consul_chosen_file: /risky",
        "proxy_environment: {LD_PRELOAD: /risky}",
        Vault({"default": "password"}).encrypt("risky: 1"),
    ],
    ids=lambda text: text[:20],
)
def test_other_settings_wait_for_a_review(move, text):
    imported = move({"group_vars/all/own.yml": text})
    store, (file,) = imported.cluster.store, imported.unreviewed
    assert file.read_text() == text
    assert not store.secrets.with_name("own.yml").exists()
    with pytest.raises(UsageError, match="are not reviewed"):
        export(store.root, "lab", PASSPHRASE)
    file.unlink()
    export(store.root, "lab", PASSPHRASE)


def test_a_replaced_file_is_saved(move):
    store = move({"group_vars/all/own.yml": "team: blue\n"}).cluster.store
    store.write_file(store.secrets.with_name("own.yml"), "team: red\n")
    move({})
    assert store.secrets.with_name("own.yml").read_text() == "team: blue\n"
    assert "red" in (store.directory / "backups/before-import/group_vars/all/own.yml").read_text()
