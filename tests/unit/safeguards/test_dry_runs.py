"""Each changing command's dry run changes nothing, has the same refusals, and names all effects.

Only the lack of consent is no reason to refuse a dry run, so the commands here have it.
"""

import json
import shutil
import tarfile
from contextlib import contextmanager
from itertools import product
from pathlib import Path

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.credentials import consul_tls, docker_tls
from provision.cluster.model.changes import Change
from provision.cluster.project import project_folders, project_roles, workspace
from provision.cluster.steps.caller import Caller, calling
from provision.cluster.survey import versions
from provision.cluster.survey.network_check import MTU_VARIABLE
from provision.errors import UsageError
from provision.machines.store import ClusterStore
from provision.stacks.commands import remove_stack
from provision.verify.checks import consul
from tests.dry_runs import CHANGING, ON_REAL_NODES, Thing, command_of, unannounced
from tests.examples import IS_FULL_SIZE
from tests.simulator import real_consul
from tests.simulator.driver import Driver
from tests.simulator.lab import DB

pytestmark = pytest.mark.usefixtures("repository")

WEB = {"image": "web:1"}
PREPARE_VERSIONS = versions.prepare  # The simulation replaces it.


def leave_the_swarm(lab):
    for machine in lab.machines.values():
        if machine.swarm:
            machine.leave()


def edit_the_stack(lab):
    lab.compose(db=DB | {"environment": ["A=1"]})


def require_a_label(lab):
    placement = {"constraints": ["node.labels.disk==ssd"]}
    lab.deploy("cache", memory=WEB | {"deploy": {"placement": placement}})


def release_three_images(lab):
    for build in ("first", "second", "third"):
        lab.push("web:1", build)
        lab.deploy(db=DB, web=WEB)


def lose_the_quorum(lab):
    lab.run("node promote 2")
    lab[2].power(on=False)
    lab.swarm.has_leader = False


def publish_updates(lab):
    for machine in lab.machines.values():
        machine.write("updates", "kernel")
        machine.write("engine-updates", "docker.io")


def release_consul(lab):
    lab.consul_answers["/v1/agent/self"] = real_consul.answers()["/v1/agent/self"]
    elect_a_consul_leader(lab)
    Path("consul").write_text("#!Consul v2.1.1")


def grant_access(lab):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("provision.cluster.commands.sharing.access._check_nodes", lambda *_, **__: [])
        lab.run("cluster grant ann")


def outdate_docker(lab):
    lab.outdated = list(lab.machines)


def return_the_old_manager(lab):
    lab[2].power(on=True)


def stop_the_manager(lab):
    lab[1].power(on=False)


def stop_a_worker(lab):
    lab[3].power(on=False)


def fill_the_host(lab):
    (lab.folder / "full").touch()


def lose_dockers_key(lab):
    docker_tls.TlsFiles.of(lab.store).authority[1].unlink()


def lose_consuls_key(lab):
    consul_tls.files_of(lab.store).authority[1].unlink()


def break_consul(lab):
    lab.failing_checks.append(consul.leader.name)


def copy_an_old_role(lab):
    marker = Path("roles", "docker", project_roles.MARKER)
    marker.parent.mkdir(parents=True)
    marker.write_text("0\n")


def lose_the_secrets(lab):
    lab.store.secrets.unlink()


def elect_a_consul_leader(lab):
    lab.consul_answers["/v1/kv/provision/probe/quorum"] = True
    lab.consul_answers["/v1/status/leader"] = f"{lab[1].address}:8300"


def declare(variables):
    return lambda lab: lab.store.secrets.with_name("own.yml").write_text(variables)


VALID = {
    "bootstrap": (),
    "cluster backup --keep-last 1": (),
    "cluster grant ann": (),
    "cluster home shop_db --move --yes": (),
    "cluster home shop_db --node 1 --empty --yes": (),
    "cluster import export --take-over": ("cluster export export",),
    "cluster reclaim --yes": (),
    "cluster restore --service shop_db --yes": ("cluster backup",),
    "cluster restore --yes": ("cluster backup", leave_the_swarm),
    "cluster revoke ann --no-rotate": (grant_access,),
    "cluster revoke ann --rotate": (grant_access,),
    "consul restore snapshot --yes": (),
    "consul rotate gossip": (),
    "consul upgrade --file consul": (release_consul,),
    "deploy example web --detach": (),
    "deploy prune shop --keep 1": (release_three_images,),
    "deploy rm shop --yes": (),
    "deploy rollback shop": (edit_the_stack, "deploy stack shop"),
    "deploy stack shop --prune": (edit_the_stack,),
    "down --yes": (),
    "drill node-reboot --node 3": (),
    "image push image.tar": (),
    "image registry": (),
    "machine create --driver fake lab-solo": (),
    "machine kill lab-node-3": (),
    "machine provision lab-node-3": (outdate_docker,),
    "machine regenerate-certs --force lab-node-3": (outdate_docker,),
    "machine restart lab-node-3": (),
    "machine rm lab-node-3 --force --delete-volumes": (),
    "machine start lab-node-3": ("machine stop lab-node-3",),
    "machine stop lab-node-3": (),
    "machine upgrade lab-node-3": (publish_updates,),
    "monitoring install 1": (),
    "node activate 3": ("node pause 3",),
    "node demote 3 --force": ("node promote 3",),
    "node drain 3": (),
    "node drain 2 --move-data": (),
    "node label 3 --remove disk": ("node label 3 disk=ssd", require_a_label),
    "node pause 3": (),
    "node promote 3": (),
    "node remove 3 --yes --delete-volumes": (),
    "node remove 2 --yes --move-data": (),
    "node replace 3 --yes --delete-volumes": (),
    "node upgrade --yes": (publish_updates,),
    "recover consul --yes": (),
    "recover manager 2 --yes": (lose_the_quorum, "recover swarm --yes", return_the_old_manager),
    "recover swarm --yes": (lose_the_quorum,),
    "snapshot restore first --yes": ("snapshot save first",),
    "snapshot rm first": ("snapshot save first",),
    "snapshot save first": (),
    "start": ("stop",),
    "stop": (),
    "swarm autolock on": (),
    "swarm backup file": (),
    "swarm restore file --yes": ("swarm backup file", leave_the_swarm),
    "swarm rotate-ca": (),
    "swarm rotate-tokens": (),
    "swarm unlock": (),
    "swarm unlock-key --rotate": ("swarm autolock on",),
    "swarm upgrade": (publish_updates,),
    "up --nodes 2 --yes --delete-volumes": (),
    "up --nodes 4": (),
    "up --yes": (outdate_docker,),
}
"""Command lines that succeed, each with the commands and functions that prepare the cluster."""

INVALID = """
bootstrap -e @missing
cluster backup --password-file missing
cluster grant ann --ssh-key garbage
cluster grant 'no name'
cluster home shop_db --move --empty
cluster home shop_db --node 9
cluster import garbage
cluster reclaim root@127.0.0.9 --yes
cluster restore --service nosuch --yes
cluster revoke nobody
consul restore garbage --yes
consul rotate gossip --authority
consul upgrade --version nonsense
consul upgrade --file garbage
deploy example nosuch
deploy prune 'no name'
deploy rm '' --yes
deploy rollback shop --to 9
deploy stack shop -c garbage
down --forget --yes
drill nosuch
drill node-loss --node 9
drill swarm-leader
image push image.tar --nodes 9
image push ./garbage
image registry --node 9
machine create --driver fake lab-node-1
machine create --driver nosuch solo
machine kill nosuch
machine provision nosuch
machine regenerate-certs --force nosuch
machine restart nosuch
machine rm --yes nosuch
machine rm --yes --delete-volumes lab-node-1
machine start nosuch
machine stop nosuch
machine upgrade nosuch
monitoring install nosuch
node activate 9
node demote 1
node drain 9
node label 3 =ssd
node label 9 disk=ssd
node pause 9
node promote 9
node remove 1 --yes --delete-volumes
node remove 2 --yes
node replace 1 --yes
node replace 3 --yes --release nosuch
node upgrade 9
node upgrade --playbook garbage
recover manager 1 --yes
recover swarm --yes
snapshot restore nosuch --yes
snapshot rm nosuch
snapshot save 'no name'
swarm backup file --node 2
swarm backup garbage/file
swarm restore garbage --yes
swarm unlock-key --rotate
up --managers 9
up --nodes 1 --yes
up --driver nosuch
""".strip().splitlines()

CREATE = "machine create --driver fake lab-solo"
REPLACE = "node replace 3 --yes --delete-volumes"
CONFIGURE = ("machine provision lab-node-3", "machine regenerate-certs --force lab-node-3")

INVALID_STATES = {
    "do not fit": (
        [fill_the_host],
        [CREATE, REPLACE, "up --nodes 4", "up --nodes 2 --yes --delete-volumes"],
    ),
    "not a version of Consul": ([declare("consul_version: newest")], [REPLACE, "up"]),
    "cannot be 'wide'": ([declare(f"{MTU_VARIABLE}: wide")], [REPLACE, "bootstrap"]),
    "machine start lab-node-3": (
        [stop_a_worker],
        [*CONFIGURE, "machine regenerate-certs --force --client-certs lab-node-1"],
    ),
    "lab-node-1": (
        [stop_the_manager],
        ["swarm autolock on", "swarm rotate-ca", "swarm rotate-tokens", "swarm upgrade"],
    ),
    "could move away from their data": ([stop_the_manager], ["machine regenerate-certs --force 2"]),
    "has a quorum": ([elect_a_consul_leader], ["recover consul --yes"]),
    "cluster reclaim": ([lose_the_secrets], ["start", "stop", "swarm unlock", "swarm upgrade"]),
    "tls/ca.pem is missing": ([lose_dockers_key], [CREATE, REPLACE, *CONFIGURE, "up"]),
    "consul/ca.pem is missing": (
        [grant_access, lose_consuls_key],
        [CREATE, REPLACE, "cluster revoke ann --rotate", "up", "bootstrap", "node pause 3"],
    ),
    "is not a copy of this release's role": (
        [publish_updates, copy_an_old_role],
        [
            *(CREATE, REPLACE, *CONFIGURE, "bootstrap", "cluster grant ann", "node promote 3"),
            *("consul rotate gossip", "machine upgrade 3", "node upgrade --yes", "swarm upgrade"),
            "drill node-reboot --node 3",
        ],
    ),
    "on this host": (["cluster backup", leave_the_swarm, fill_the_host], ["cluster restore --yes"]),
    "the export lacks the key": (
        [lose_dockers_key, "cluster export export"],
        ["cluster import export --take-over"],
    ),
}
"""Maps a part of an error to the steps that cause it, and to the command lines that get it."""

DESTROYING = (
    *("down", "up --nodes 2", "node remove", "node replace", "machine rm"),
    *("deploy rm", "deploy prune", "deploy stack shop --prune", "swarm restore", "consul restore"),
    *("recover swarm", "recover consul", "recover manager", "cluster restore", "cluster reclaim"),
    *("cluster home", "cluster backup --keep", "snapshot restore", "snapshot rm"),
)
ONLY_WARNED = ("deploy prune", "deploy stack shop --prune")
"""Applications run these from their own repositories."""

TROUBLES = {
    "no swarm": leave_the_swarm,
    "a stopped manager": stop_the_manager,
    "a stopped worker": stop_a_worker,
    "lost keys": lambda lab: prepare(lab, [lose_dockers_key, lose_consuls_key]),
    "an old role": copy_an_old_role,
}
TROUBLED = list(product([line for line in VALID if "image push" not in line], TROUBLES))
"""A push reports a missing node, but does not refuse: the other nodes get the image."""


@pytest.fixture
def lab(unformed, monkeypatch):
    """Return a cluster with a service on each node, and a container on nodes 1 and 3."""
    lab = unformed
    monkeypatch.setenv("PROVISION_PASSPHRASE", "only for these tests")
    monkeypatch.setenv("XDG_STATE_HOME", str(lab.folder / "state"))
    monkeypatch.delenv("PROVISION_DIR")  # It would allow any project to use the cluster.
    lab.store = ClusterStore(workspace.user_folder(), "lab")
    monkeypatch.setenv("DOCKER_HOST", f"unix://{lab.folder}/absent")
    monkeypatch.setattr(
        "provision.cluster.survey.docker.changes",
        lambda *_: [Change("restart", name, "restart Docker", "docker") for name in lab.outdated],
    )
    lab.form(consul=True)
    with Cluster.open_for_change(lab.store.root, "lab") as cluster:  # `up` also creates the keys.
        assert cluster.spec
        consul_tls.ensure(cluster)
        docker_tls.ensure(cluster)
    project_folders.record(lab.store)
    lab.store.secrets.with_name("drills.yml").write_text("drills: allowed\n")
    lab[1].path("mails").mkdir(parents=True)
    lab[2].path("data").mkdir(parents=True)
    lab.deploy(db=DB, web=WEB, mail=DB | {"volumes": ["mails:/data"]})
    lab[1].start("cron", "jobs")
    lab[3].start("diary", "pages")
    Path("garbage").write_text("garbage")
    manifest = [{"Config": "config", "RepoTags": ["new:1"], "Layers": []}]
    pack("image.tar", "w", {"config": {"rootfs": {"diff_ids": []}}, "manifest.json": manifest})
    meta = {"ID": "1-1-1", "Configuration": {"Servers": []}}
    pack("snapshot", "w:gz", {"meta.json": meta, "state.bin": ""})
    return lab


def pack(path, mode, documents):
    with tarfile.open(path, mode) as archive:
        for name, document in documents.items():
            Path(name).write_text(json.dumps(document))
            archive.add(name)


def prepare(lab, steps):
    for step in steps:
        step(lab) if callable(step) else lab.run(step)
    lab.sleep(60)


def things(lab):
    for name, machine in lab.machines.items():
        yield Thing("machine", name)
        if machine.is_on:
            yield Thing("machine", name, start=f"{machine.disk_id} {machine.boots}")
        for volume in machine.root.glob("var/lib/docker/volumes/*"):
            yield Thing("volume", volume.name, name)
        for service in machine.swarm.names("services") if machine.swarm else ():
            yield Thing("service", service)
        for container in machine.containers.values():
            kind = "task" if container.labels else "container"
            if container.is_running:
                yield Thing(kind, container.service, name, f"{container.name} {container.stops}")
            if kind == "container":
                yield Thing(kind, container.name, name)


@contextmanager
def untouched(lab):
    """Require that the block changes no node, backup, workspace or project."""

    def state():
        folders = ("state", "project", "backups", "machines")
        paths = (path for name in folders for path in (lab.folder / name).rglob("*"))
        files = (p for p in paths if p.name not in ("lock", "raft", "calls") and p.is_file())
        return {*things(lab), lab.consul, *((str(file), hash(file.read_bytes())) for file in files)}

    before = state()
    lab.events.clear()
    with lab.unchanged():
        yield
    changed = state() ^ before
    assert not changed
    assert not lab.seen(r"^play \S+ \S+$|^\S+ (shell|ssh) .*systemctl (stop|start|restart|kill)")


def refusal(lab, line):
    code, output = lab.attempt(line)
    return code, output.partition("error:")[2]


def assert_refused_to_another_project(lab, line):
    shutil.copytree(".", other := lab.folder / "other")
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(other)
        Path("provision.yaml").write_text("name: lab\n")
        patch.delenv("PROVISION_CLUSTER")
        if line.startswith(ONLY_WARNED):
            assert "belongs to the project" in lab.run(f"{line} --check")
            return
        for options in ("", "--check"):
            assert "belongs to the project" in lab.run(f"{line} {options}", 2)


def test_no_command_is_left_out():
    assert set(map(command_of, VALID)) == CHANGING
    refused = [*INVALID, *(line for _, lines in INVALID_STATES.values() for line in lines)]
    assert set(map(command_of, refused)) == CHANGING
    assert all(any(line.startswith(start) for line in VALID) for start in DESTROYING)


@pytest.mark.parametrize("line", VALID)
def test_all_effects_are_announced_and_guarded(lab, line):
    prepare(lab, VALID[line])
    before = set(things(lab))
    with untouched(lab):
        plan = lab.run(f"{line} --check")
        if line.startswith(DESTROYING):
            assert_refused_to_another_project(lab, line)
    if command_of(line) not in ON_REAL_NODES:
        lab.run(line)
        lab.sleep(60)
        missing = unannounced(before - set(things(lab)), plan)
        assert not missing, f"{missing} not in:\n{plan}"


def test_a_dry_run_refuses_invalid_arguments_as_the_command_does(lab):
    with untouched(lab):
        for line in INVALID:
            dry = refusal(lab, f"{line} --check")
            assert dry[0] and refusal(lab, line) == dry, line


@pytest.mark.parametrize("reason", INVALID_STATES)
def test_a_dry_run_refuses_an_invalid_state_as_the_command_does(lab, reason, monkeypatch):
    monkeypatch.setattr(versions, "prepare", PREPARE_VERSIONS)
    monkeypatch.setattr(versions, "survey", lambda *_: {})
    steps, lines = INVALID_STATES[reason]
    prepare(lab, steps)
    with untouched(lab):
        for line in lines:
            code, error = refusal(lab, f"{line} --check")
            assert code and reason in error, line
            assert refusal(lab, line) == (code, error), line
    if "up" in map(command_of, lines):
        assert reason in lab.attempt("plan")[1]


def test_a_machine_starts_without_dockers_key_and_gets_a_new_authority(lab):
    prepare(lab, [stop_a_worker, lose_dockers_key])
    assert "warning: the key of the certificate authority" in lab.run("machine start 3")
    lab.run("machine regenerate-certs --force --client-certs 3")


def test_missing_certificates_are_issued_only_after_the_approval(lab):
    certificate = consul_tls.files_of(lab.store).client[0]
    certificate.unlink()
    lab.run("node drain 3 --check")
    lab.refuse("node rm 3", "nothing was changed")
    assert not certificate.exists()
    lab.run("node label 1 disk=ssd")
    assert certificate.exists()


def test_a_stack_command_obeys_the_dry_run_of_its_caller(lab):
    with untouched(lab), calling(Caller(check=True)):
        assert remove_stack(Cluster.open(lab.store.root, "lab"), "shop")


def test_the_dry_run_of_up_shows_its_plan_in_place_of_numbered_steps(lab):
    output = lab.run("up --nodes 4 --check")
    assert "lab-node-4" in output
    assert "1. prepare cluster" not in output


def test_a_driver_needs_no_dry_run(lab, monkeypatch):
    class Plain(Driver):
        check_prepare = None

        def prepare(self, cluster, specs, progress):
            pass

    monkeypatch.setattr(Cluster.open(lab.store.root, "lab").driver, "__class__", Plain)
    lab.run("up --nodes 4")
    assert lab[4].is_on


def test_a_stopped_node_does_not_delay_a_revocation_on_the_others(lab):
    prepare(lab, [grant_access, stop_a_worker, break_consul])
    assert "revoke the access of ann" in lab.run("cluster revoke ann --rotate --check")


@pytest.mark.scaled
@pytest.mark.parametrize(("line", "trouble"), TROUBLED[:: 1 if IS_FULL_SIZE else 61])
def test_a_dry_run_refuses_a_troubled_cluster_as_the_command_does(lab, line, trouble):
    prepare(lab, VALID[line])
    TROUBLES[trouble](lab)
    with untouched(lab):
        if (dry := refusal(lab, f"{line} --check"))[0]:
            assert refusal(lab, line) == dry
    if not dry[0] and command_of(line) not in ON_REAL_NODES:
        code, error = refusal(lab, line)
        assert code != UsageError.exit_code, error  # A step may still fail.
        assert "nothing was changed" not in error
