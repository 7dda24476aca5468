"""A copy of a cluster gets no setting that leads to the original."""

from types import SimpleNamespace

from provision.data.copied_settings import for_copy, for_drill

OWN, LOCKED = "group_vars/all/own.yml", "host_vars/locked.yml"
VAULT = b"$ANSIBLE_VAULT;1.1;AES256\n3132\n"


def saved(files):
    return SimpleNamespace(files=files, declaration=SimpleNamespace(nodes=[]))


def test_a_copy_lacks_addresses_and_the_files_that_cannot_be_searched_for_them():
    own = b'ansible_host: a\nconsul_extra_config: retry_join = ["b"] x = 1\n'
    files, omitted = for_copy(saved({OWN: own, LOCKED: VAULT, "id": VAULT}))
    assert omitted == {"ansible_host", "retry_join", LOCKED}
    assert files.keys() == {OWN, "id"} and b"retry_join" not in files[OWN]


def test_a_drill_gets_no_ssh_key_and_only_the_daemon_options_that_it_can_check():
    files = {"id_ed25519": b"key", "tls/ca.pem": b"ca", OWN: b"docker_daemon_options: '{{ x }}'"}
    assert for_drill(saved(files)) == ({"tls/ca.pem": b"ca"}, {"docker_daemon_options"})
    files, omitted = for_drill(saved({OWN: b"docker_daemon_options: {bip: a, dns: b}"}))
    assert omitted == {"dns"} and b"bip" in files[OWN] and b"dns" not in files[OWN]
