"""Each command works on a rehearsal or refuses it clearly, and leaves its plain machines alone.

The simulator raises the exception that a user would see as "provision has a bug".
"""

from pathlib import Path

import pytest

from provision.cluster.cluster import Cluster
from tests.dry_runs import COMMANDS, WITHOUT_CLUSTER, command_of
from tests.simulator.lab import DB
from tests.simulator.rehearsals import MIXED, PLAIN, rehearse

FOR_MACHINES = """
plan
up
status
ls
inventory --graph
explain lab-db ansible_host
ssh lab-db true
scp garbage lab-sql:/tmp
run lab-db -m debug
play site.yml
machine ls
machine ip lab-db
machine status lab-db
machine inspect lab-db
machine ssh lab-db true
machine scp lab-db:/etc/motd .
machine mount lab-db:/srv . --unmount
machine active
machine kill lab-db
machine start lab-db
machine restart lab-db
machine stop lab-db
stop
start
snapshot save first
snapshot ls
snapshot restore first --check
snapshot rm first
machine rm lab-proxy --yes
down --check
""".strip().splitlines()
MAY_FAIL = ("machine mount", "machine active")
"""The simulator has no FUSE, and no shell points at an Engine."""

FOR_A_NODE = """
env NAME
machine env NAME --context
machine config NAME
machine url NAME
machine version NAME
machine provision NAME
machine regenerate-certs NAME --force
machine upgrade NAME
node pause NAME
node drain NAME
node activate NAME
node label NAME disk=ssd
node promote NAME
node demote NAME --force
node upgrade NAME --yes
node replace NAME --yes --delete-volumes
node remove NAME --yes --force --delete-volumes
monitoring install NAME --check
image registry --node NAME --check
drill node-reboot --node NAME --check
recover manager NAME --yes
""".strip().splitlines()

FOR_A_SWARM = """
bootstrap
verify -k nothing
node ls
swarm tokens
swarm autolock on
swarm unlock
swarm unlock-key
swarm autolock off
swarm rotate-tokens
swarm rotate-ca --check
swarm upgrade
swarm backup swarm.tar.gz
swarm restore garbage --yes
recover swarm --yes
recover consul --yes
consul env
consul ui
consul members
consul backup consul.snap
consul restore garbage --yes
consul rotate gossip
consul upgrade --version 2.0.3
monitoring status
monitoring ui
docker node ls
deploy stack shop --timeout 20
deploy example web --check
deploy releases shop
deploy exec nosuch true
deploy rollback shop
deploy prune shop
cluster home shop_db --move --yes
cluster backup
cluster restore --service shop_db --yes
cluster restore --yes
cluster grant ann --check
cluster grants
cluster revoke ann
cluster export export
cluster reclaim --yes --check
image push garbage:1 --check
deploy rm shop --yes
""".strip().splitlines()

OTHERS = {"machine create --driver fake solo": "is a rehearsal", "cluster import garbage": "export"}
ELSEWHERE = {"cluster backups", "test", "rehearse"}
"""The first reads only a repository. The others need real logins; see tests/integration."""


@pytest.fixture(params=[MIXED, PLAIN], ids=["mixed", "plain"])
def lab(unformed, repository, request, monkeypatch):
    monkeypatch.setenv("PROVISION_PASSPHRASE", "only for these tests")
    monkeypatch.setenv("DOCKER_HOST", f"unix://{unformed.folder}/absent")
    monkeypatch.setattr("provision.cluster.connections.reach.run", lambda *_: 0)
    monkeypatch.setattr("provision.stacks.docker_client._run_on", lambda *_: 0)
    monkeypatch.setattr(
        "provision.cluster.commands.machine.view.get_over_tls", lambda *_: {"Version": "1"}
    )
    lab = rehearse(unformed, request.param)
    lab.store.secrets.with_name("drills.yml").write_text("drills: allowed\n")
    lab.compose(db=DB)
    Path("garbage").write_text("garbage")
    Path("site.yml").write_text("- {hosts: all, gather_facts: false, tasks: [debug: ]}")
    lab.machines["lab-db"].write("etc/motd", "kept")
    lab.events.clear()
    return lab


def opened(lab):
    return Cluster.open(lab.store.root, "lab")


def test_no_command_is_left_out():
    lines = {*FOR_MACHINES, *FOR_A_NODE, *FOR_A_SWARM, *OTHERS}
    walked = {command_of(line) for line in lines - {"consul members"}}  # That is Consul's own.
    without_cluster = {name.strip() for name in WITHOUT_CLUSTER.split(",")}
    assert walked == COMMANDS.keys() - without_cluster - ELSEWHERE


def test_commands_for_machines_work_on_plain_ones(lab):
    for line in FOR_MACHINES:
        code, output = lab.attempt(line)
        assert not code or line.startswith(MAY_FAIL), f"{line}: {output}"
    assert list(opened(lab).plain_endpoints) == ["lab-db"]
    assert lab.machines["lab-db"].is_on
    assert lab.machines["lab-db"].read("etc/motd") == "kept"


def test_commands_for_nodes_refuse_plain_machines_or_leave_them_alone(lab):
    before = opened(lab)
    reason = "lab-db is a plain machine" if before.nodes else "has no nodes"
    with lab.unchanged():
        for line, text in OTHERS.items():
            assert text in lab.attempt(line)[1]
        for line in FOR_A_NODE:
            code, output = lab.attempt(line.replace("NAME", "lab-db"))
            is_named = reason in output or "lab-db is a plain machine" in output
            assert (code, is_named) == (2, True), f"{line}: {output}"
    for line in FOR_A_SWARM:
        code, output = lab.attempt(line)
        assert before.nodes or (code, reason in output) == (2, True), f"{line}: {output}"
    assert not lab.seen("^lab-(db|proxy) |^(stop|kill|destroy) lab-(db|proxy)")
    if before.nodes:
        lab.run("node replace lab-worker --yes --delete-volumes")
        lab.run("node remove lab-worker --yes --delete-volumes")
    assert opened(lab).declaration.plain_machines == before.declaration.plain_machines
    assert opened(lab).plain_endpoints == before.plain_endpoints
    assert lab.machines["lab-db"].read("etc/motd") == "kept"
