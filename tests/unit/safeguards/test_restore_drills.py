"""A restore drill starts nothing before its isolation, changes nothing, and leaves nothing."""

import ipaddress
import json
from pathlib import Path
from types import SimpleNamespace

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.commands import throwaway
from provision.cluster.commands.drills.last_restore import FOLDER, LastRestoreDrill
from provision.cluster.nodes.data.last_backup import LastBackup
from provision.data import drill
from provision.machines import subnets
from provision.machines.store import ClusterStore
from tests.simulator import engine
from tests.simulator.lab import DB
from tests.simulator.machines import CERTIFICATE
from tests.simulator.swarm import Swarm

DRILL = "drill restore --timeout 20"


@pytest.fixture(autouse=True)
def host(unformed, repository, monkeypatch):
    """Return this machine's simulated Engine, with the copy and the leaks of its isolation."""
    lab, root = unformed, unformed.store.root / FOLDER
    host = SimpleNamespace(url="unix:///simulated", problem=lambda: None, leaks=[], copy=None)
    host.info = {"Architecture": "x86_64", "NCPU": 2, "MemTotal": 8 << 30}

    def isolation(spec, endpoints):
        host.copy = Cluster.open(root, spec.name)
        return SimpleNamespace(
            apply=lambda: lab.happen("isolate"), leaks=lambda: host.leaks, has_internal_network=True
        )

    def play(playbooks, *arguments, **options):
        lab.happen(f"play {playbooks[0]}")
        if playbooks == ["swarm"]:
            lab.join(host.copy)
        return SimpleNamespace(exit_code=0, recap={})

    def answer(machine, *request, original=engine.answer):
        """Let Docker and the swarm know the copy's machines by their declared host names."""
        hosts = {n.name: n.host_name for n in host.copy.declaration.nodes} if host.copy else {}
        for row in machine.swarm.rows["nodes"].values() if machine.swarm else ():
            name = row["Description"]["Hostname"]
            row["Description"] |= {
                "Hostname": hosts.get(name, name),
                "Platform": {"Architecture": "x86_64"},
            }
        reply = original(machine, *request)
        if isinstance(reply, dict) and "DockerRootDir" in reply:
            reply["Name"] = hosts.get(machine.name) or machine.name
        return reply

    monkeypatch.setattr(drill, "Engine", lambda: host)
    monkeypatch.setattr(drill, "Isolation", isolation)
    monkeypatch.setattr(engine, "answer", answer)
    monkeypatch.setattr("provision.cluster.steps.playbooks.run", play)
    monkeypatch.setattr("provision.machines.docker.network._used_networks", lambda engine: {})
    monkeypatch.setattr(
        "provision.cluster.commands.up.steps.with_baked_images",
        lambda _, specs, *a, **k: specs,
    )
    monkeypatch.setattr(
        "provision.cluster.commands.bootstrap.forming.build_probe_image", lambda *_: []
    )
    return host


@pytest.fixture
def saved(unformed):
    """Return a server with a database, after a backup."""
    unformed.form(nodes=1, driver="static")
    unformed[1].path("data").mkdir(parents=True)
    unformed.deploy(db=DB)
    unformed.run("cluster backup")
    unformed.events.clear()
    return unformed


def files(*folders):
    return {p: p.is_file() and p.read_bytes() for f in folders for p in Path(f).rglob("*")}


def leftovers(lab):
    machines = [name for name in lab.machines if not name.startswith("lab-")]
    return machines + list((lab.store.root / FOLDER).glob("*/drill-*"))


def failure(lab):
    """Run a drill that has to fail, and return its findings."""
    report = json.loads(lab.run(f"{DRILL} --json -", 2))
    assert not (report["passed"] or leftovers(lab) or LastRestoreDrill.read(lab.store))
    return " ".join(line for check in report["checks"] for line in check["findings"])


def test_a_drill_pulls_then_isolates_then_restores_and_changes_nothing(unformed, repository):
    lab = unformed
    lab.form(nodes=2, consul=True)
    lab[2].path("data").mkdir(parents=True)
    lab.registry["web:1"].append("public")
    lab.deploy(db=DB, web={"image": "web:1"})
    lab.run("cluster backup")
    lab.events.clear()
    with ClusterStore(lab.store.root, "lab").lock(), lab.unchanged():
        before = files(lab.store.directory, repository.location, ".")
        report = json.loads(lab.run(f"{DRILL} --json -"))
        assert files(lab.store.directory, repository.location, ".") == before
    assert report["services"] == ["shop_db", "shop_web"]
    assert not (lab.seen("^lab-") or leftovers(lab))
    order = lab.seen("docker pull.*web|^isolate| unpack|play consul|/swarm/init")
    assert ["docker pull" in event for event in order[:3]] == [True, True, False]
    assert order[2] == "isolate"
    assert LastRestoreDrill.read(lab.store).backup == report["backup"]


def test_a_dry_run_and_refusals_create_nothing(saved, host):
    assert "isolate the copy" in saved.run(f"{DRILL} --check")
    assert not (saved.store.root / FOLDER).exists()
    saved.refuse(f"{DRILL} --backup 0000", "has no backup 0000")
    saved.refuse(f"{DRILL} --ignore db", "shop_db")
    saved.refuse(f"{DRILL} --node 1", "omit --node")
    saved.refuse("drill all --backup 0000", "apply only to")
    host.info["MemTotal"] = 512 << 20
    saved.refuse(DRILL, "MiB of memory")
    host.info["Architecture"] = "aarch64"
    saved.refuse(DRILL, "CPU architecture x86_64")
    host.url = "ssh://lab-node-1"
    saved.refuse(DRILL, "remote Engine")
    assert not (saved.events or leftovers(saved))


def test_nothing_is_restored_without_a_verified_isolation(saved, host):
    with saved.at("^isolate"):
        assert "cannot isolate" in failure(saved)
    host.leaks.append("a node reaches this machine")
    assert "reaches this machine" in failure(saved)
    assert not saved.seen(" unpack|/swarm/init")


def test_a_later_leak_fails_the_drill(saved, host):
    with saved.at("play swarm", lambda: host.leaks.append("a firewall has changed")):
        assert "a firewall has changed" in failure(saved)


def test_data_without_services_is_no_pass(saved):
    saved[1].write(CERTIFICATE.replace(".crt", ".key"), "ENCRYPTED PRIVATE KEY")
    saved.run("cluster backup")
    assert "no service came back, because Docker cannot" in failure(saved)
    assert saved.seen(" unpack")


def test_an_incomplete_backup_is_no_pass(saved):
    with saved.at(" pack"):
        saved.run("cluster backup", 1)
    backup = json.loads(saved.run("cluster backups --json"))[-1]["id"]
    assert f"FAIL  {drill.COMPLETE}" in saved.run(f"{DRILL} --backup {backup}", 2)


def test_what_a_backup_left_out_is_named_wherever_the_backup_is(saved):
    saved.push("db:1", "built here")
    saved.deploy(db=DB)
    saved.run("cluster backup --keep-last 1")
    assert f"ok    {drill.COMPLETE}" in saved.run(DRILL)
    assert "not saved" not in saved.run("cluster backups")
    saved[1].path("shared").mkdir(parents=True)
    saved[1].volume_options["shared"] = {"type": "nfs", "device": ":/export"}
    saved.deploy(db=DB | {"volumes": ["data:/data", "shared:/shared:ro"]})
    item = "volume shared of shop_db on lab-node-1"
    assert f"not saved: {item}" in saved.run("cluster backup")

    output = saved.run(DRILL)
    assert "lacks nothing" not in output
    assert f"warn  not saved: {item}" in output
    assert output.strip().endswith(f"; not saved: {item}")
    report = json.loads(saved.run(f"{DRILL} --json -"))
    assert report["passed"] and [line.partition(":")[0] for line in report["not_saved"]] == [item]
    for record in (LastBackup, LastRestoreDrill):  # `status` prints them.
        assert str(record.read(saved.store)).endswith(f"; not saved: {item}")

    rows = json.loads(saved.run("cluster backups --json"))
    assert [(row["is_complete"], row["not_saved"]) for row in rows] == [(True, 0), (True, 1)]
    assert f"not saved in {rows[1]['id']};" in saved.run("cluster backups")
    warning = f"warning: not saved, and so not restored: {item}"
    assert warning in saved.run("cluster restore --service shop_db --yes")
    assert warning not in saved.run("cluster restore --volume data --yes")


def test_a_drill_fails_for_written_data_that_an_earlier_release_left_out(saved, monkeypatch):
    saved[1].path("nas").mkdir(parents=True)
    saved[1].volume_options["nas"] = {"type": "nfs", "device": ":/export"}
    saved.deploy(db=DB | {"volumes": ["data:/data", "nas:/nas"]})
    with monkeypatch.context() as earlier:
        earlier.setattr("provision.data.contents.Item.is_gap", False)
        saved.run("cluster backup")
    assert "volume nas of shop_db" in saved.run(DRILL, 2).partition(f"FAIL  {drill.COMPLETE}")[2]


def test_a_service_that_does_not_start_fails_the_drill_unless_it_is_ignored(saved, monkeypatch):
    monkeypatch.setattr(Swarm, "_free", lambda *_: [])
    assert "shop_db" in failure(saved)
    saved.run(f"{DRILL} --ignore shop_db")
    assert "ignoring shop_db" in str(LastRestoreDrill.read(saved.store))


def test_the_copy_is_removed_after_ctrl_c_or_by_the_next_drill(saved, monkeypatch):
    def interrupt(*_):
        raise KeyboardInterrupt

    with saved.at("^isolate", interrupt):
        saved.run(DRILL, 99)
        assert not leftovers(saved)
        with monkeypatch.context() as killed:
            killed.setattr(throwaway, "_remove", interrupt)
            saved.run(DRILL, 99)
    assert leftovers(saved)
    saved.run("down --forget --yes")
    with throwaway.throwaway(saved.store.root, kind="drill") as users:
        users.is_kept = True
        users.store.ensure_identity()
    assert "of a killed drill" in saved.run(DRILL)
    assert not leftovers(saved)
    assert users.store.read_identity() and saved.running("shop_db")


def test_the_copy_gets_no_address_and_no_key_of_the_old_machines(saved, host, monkeypatch):
    settings = """
        ansible_host: the-original
        swarm_advertise_address: the-original
        consul_extra_config: {retry_join: [the-original]}
        docker_environment: {HTTP_PROXY: the-original}
        docker_daemon_options: {log-opts: {syslog-address: the-original}, experimental: true}
        consul_datacenter: "{{ site }}"
        site: !unsafe berlin
    """
    for name in ("group_vars/all/own.yml", "host_vars/lab-node-1.yml"):
        saved.store.write_file(saved.store.directory / name, settings)
    saved.store.ensure_keypair()
    saved.run("cluster backup")
    networks = [ipaddress.IPv4Network(f"127.0.{number}.0/24") for number in (0, 1)]
    monkeypatch.setattr(subnets, "candidates", lambda name: networks)
    copied = {}
    with saved.at("^isolate", lambda: copied.update(files(host.copy.store.directory))):
        assert "swarm_advertise_address" in saved.run(DRILL)
    text = b"".join(filter(None, copied.values())).decode()
    assert "the-original" not in text and saved.store.private_key.read_text() not in text
    assert [text.count(kept) for kept in ("{{ site }}", "site: !unsafe", "experimental")] == [2] * 3
    assert host.copy.declaration.subnet == "127.0.1.0/24"
