"""Find a person's key and the cluster's own Consul on a node."""

from types import SimpleNamespace

from provision.agent.cluster.ownership import files_with_key, has_own_consul


def test_a_key_is_found_in_any_account(tmp_path, monkeypatch):
    for name, key in (("ann lee", b"AAAA"), ("bob", b"BBBB")):
        (tmp_path / name / ".ssh").mkdir(parents=True)
        (tmp_path / name / ".ssh/authorized_keys2").write_bytes(b"\xff\nssh-ed25519 " + key)
    accounts = [SimpleNamespace(pw_dir=str(tmp_path / n)) for n in ("ann lee", "bob", "absent")]
    monkeypatch.setattr("pwd.getpwall", lambda: accounts)
    assert files_with_key("AAAA") == [f"{tmp_path}/ann lee/.ssh/authorized_keys2"]


def test_only_an_agent_of_the_role_that_runs_or_would_start_counts(tmp_path, monkeypatch):
    monkeypatch.setattr("provision.agent.cluster.ownership.CONSUL_CONFIG", f"{tmp_path}/consul.hcl")
    monkeypatch.setattr("subprocess.call", lambda argv: int("is-enabled" not in argv))
    assert not has_own_consul()
    (tmp_path / "join.hcl").write_text("# Written by role consul")
    assert has_own_consul()
    monkeypatch.setattr("subprocess.call", lambda argv: 1)
    assert not has_own_consul()
