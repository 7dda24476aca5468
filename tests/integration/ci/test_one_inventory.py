"""One repository goes through a rehearsal, the CI job, its servers and the drift job."""

import json
import os
import shutil
import subprocess
import sys
import uuid
from pathlib import Path

import pytest

from provision.cluster.cluster import Cluster
from tests.software import SOFTWARE

pytestmark = [
    pytest.mark.long,
    pytest.mark.cluster,
    pytest.mark.scenario,
    pytest.mark.timeout(1800),
]

SCRIPT = Path(__file__).parents[3] / "ci" / "provision.sh"
HOSTS, ALL, DB = (f"production/{name}" for name in ("hosts", "group_vars/all", "group_vars/db"))
PLAYBOOK = """
- hosts: db
  roles: [provision.cluster.docker]
  tasks:
    - copy: {content: "{{ greeting }}", dest: /etc/greeting}
    - copy: {content: "{{ groups.all }} {{ groups.proxies | map('extract', hostvars, 'site') }}", dest: /etc/peers}
    - {ping: , delegate_to: "{{ real_address }}", ignore_unreachable: true, when: cluster_is_created | default(false)}
"""  # noqa: E501
TEST = """
testinfra_hosts = ["db"]

def test_greeting(host):
    assert host.file("/etc/greeting").content_string == "hello"
"""


class Repository:
    """A project. ``$C`` is the name of its cluster, and ``$C-servers`` has the servers."""

    def __init__(self, folder):
        self.folder, self.name = folder / "project", f"t{uuid.uuid4().hex[:6]}"
        self.folder.mkdir()

    def run(self, command, expect=0, state="owner"):
        variables = {
            "PATH": os.pathsep.join([str(Path(sys.executable).parent), os.environ["PATH"]]),
            "XDG_STATE_HOME": str(self.folder.parent / state),
            "PROVISION_PASSPHRASE": "a-long-test-passphrase",
            "CI_JOB_ID": self.name,
            "C": self.name,
            "SCRIPT": str(SCRIPT),
        }
        folder = self.folder
        if state != "owner":  # A job has a new checkout.
            folder = self.folder.parent / uuid.uuid4().hex
            shutil.copytree(self.folder, folder, ignore=shutil.ignore_patterns(".provision"))
        result = subprocess.run(
            ["sh", "-ec", f"exec 2>&1 </dev/null; {command}"],
            cwd=folder,
            env=os.environ | variables,
            stdout=subprocess.PIPE,
            text=True,
        )
        sys.stdout.write(f"$ {command}\n{result.stdout}")
        assert expect in (None, result.returncode)
        return result.stdout

    def write(self, path, text):
        (self.folder / path).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / path).write_text(text)

    def edit(self, path, old, new):
        text = (self.folder / path).read_text()
        assert old in text
        self.write(path, text.replace(old, new))
        return text

    def drift(self, expect):
        return self.run('PROVISION_ACCESS=ci.cluster "$SCRIPT" drift site.yml', expect, "job")

    def logins(self):
        count = "docker exec $C-servers-node-$n journalctl -q -u ssh | grep -c ' port '"
        return self.run(f"for n in 1 2; do {count}; done")


@pytest.fixture(scope="module")
def repository(tmp_path_factory):
    repository = Repository(tmp_path_factory.mktemp("one"))
    repository.write("software.json", json.dumps(SOFTWARE))
    try:
        repository.run("provision --cluster $C-servers up --nodes 2 --cpus 1 -e @software.json")
        workspace = repository.folder.parent / "owner" / "provision"
        servers = Cluster.open(workspace, f"{repository.name}-servers")
        first, second = (endpoint.address for endpoint in servers.endpoints.values())
        variables = {
            **SOFTWARE,
            "ansible_user": "root",
            "ansible_ssh_private_key_file": str(servers.store.private_key),
            "ansible_ssh_common_args": f"-o 'UserKnownHostsFile=\"{servers.store.known_hosts}\"'",
            "consul_extra_config": f'retry_join = ["{first}"]',
            "docker_log_max_size": "50m",
            "swarm_task_history": 2,
            "machine_cpus": 1,
            "machine_memory": "1G",
            "real_address": first,
        }
        repository.write(ALL, "".join(f"{k}: {json.dumps(v)}\n" for k, v in variables.items()))
        repository.write(
            HOSTS,
            "[proxies]\nlb ansible_host=127.0.0.1 ansible_port=1 site=north\n"
            f"[swarm_managers]\nalpha ansible_host={first}\n[swarm_workers:children]\ndb\n"
            f"[db]\nbravo.shop.test ansible_host={second}\n",
        )
        repository.write(DB, "greeting: hello\nswarm_node_labels: {tier: db, disk: 1, zone: a}\n")
        repository.write("provision.yaml", f"name: {repository.name}\nservers: [production]\n")
        repository.write("ansible.cfg", "[defaults]\ninventory = production\n")
        repository.write("site.yml", PLAYBOOK)
        repository.write("tests/test_greeting.py", TEST)
        yield repository
    finally:
        repository.run('"$SCRIPT" clean', None, "job")
        for name in ("$C-rehearsal", "$C-servers"):
            repository.run(f"provision --cluster {name} down --yes", None)


def test_the_rehearsal_and_the_job_run_side_by_side_and_contact_no_server(repository):
    logins = repository.logins()
    output = repository.run(
        "export PROVISION_CLUSTER=$C-rehearsal; provision up production/ --create; "
        "provision bootstrap; provision play site.yml; provision plan --exit-on-change"
    )
    assert "retry_join in consul_extra_config" in output
    assert "is not contacted" in output
    job = 'PROVISION_REHEARSE=production "$SCRIPT" test site.yml; "$SCRIPT" clean'
    repository.run(f"{job}; grep -q 'greeting.*bravo' reports/verify.xml", state="job")
    assert repository.logins() == logins


def test_the_servers_do_not_drift(repository):
    repository.run("provision up --yes; provision bootstrap; provision play site.yml")
    repository.run("provision cluster grant ci; provision cluster export --for ci ci.cluster")
    assert "not compared" in repository.drift(0)
    assert "'lb', 'alpha', 'bravo.shop.test'] ['north']" in repository.run(
        "provision ssh bravo.shop.test cat /etc/peers"
    )


def test_both_jobs_find_no_drift_when_the_package_lists_are_old(repository):
    age = "find /var/lib/apt /var/cache/apt -exec touch -h -d '2 days ago' {} +"
    repository.run(f"for n in 1 2; do docker exec $C-servers-node-$n {age}; done")
    repository.drift(0)
    repository.write("own.yml", PLAYBOOK.replace("roles: [provision.cluster.docker]", ""))
    repository.run('"$SCRIPT" drift -i production own.yml', state="job without an export")


def test_consul_modules_get_their_token_with_the_inventory_in_ansible_cfg(repository):
    task = "{community.general.consul_kv: {key: color, value: blue}}"
    repository.write("key.yml", f"[{{hosts: db, tasks: [{task}]}}]")
    assert repository.run("provision play key.yml; provision consul kv get color").endswith(
        "blue\n"
    )


def test_the_role_keeps_the_tls_port_from_a_workspace_without_the_cluster(repository):
    assert "would lose its TLS port" in repository.run("provision play site.yml", 2, "stranger")


@pytest.mark.parametrize(
    ("path", "old", "new", "reason"),
    [
        (ALL, "50m", "60m", "restart Docker"),
        (ALL, "swarm_task_history: 2", "", "Reset the swarm's settings"),
        (ALL, "machine_cpus: 1", "swarm_drain_managers: true", "swarm_drain_managers"),
        (DB, "tier: db, ", "", "label tier"),
        (DB, "tier: db, ", "tier: db, rack: 7, ", "set label rack\n"),
        (DB, "hello", "bye", "+bye"),
        (HOSTS, "swarm_workers:", "swarm_managers:", "promote"),
        (HOSTS, "[swarm_workers:children]\ndb", "", "undeclared"),
        (HOSTS, "[db]", "[db]\ncharlie ansible_host=127.0.0.1 ansible_port=1", "adopt"),
    ],
)
def test_each_kind_of_change_is_drift(repository, path, old, new, reason):
    original = repository.edit(path, old, new)
    try:
        assert reason in repository.drift(3)
    finally:
        repository.write(path, original)


def test_an_edit_undoes_only_what_the_inventory_has_set(repository):
    repository.run(
        "export PROVISION_CLUSTER=$C-rehearsal; "
        "provision docker node update --label-add own=1 --label-add zone=b bravo; "
        "provision docker service create -q --no-resolve-image --constraint node.labels.disk==1 "
        "--mount src=data,dst=/data --entrypoint busybox provision/probe:1 sleep 9999"
    )
    repository.edit(DB, "swarm_node_labels: {tier: db, disk: 1, zone: a}", "machine_memory: 1200")
    repository.edit(ALL, "swarm_task_history: 2", "")
    rehearsal = "provision --cluster $C-rehearsal"
    output = repository.run(f"{rehearsal} plan; {rehearsal} up; {rehearsal} bootstrap")
    assert "1 resized" in output
    assert "keeps the label disk" in output
    (node,) = json.loads(repository.run(f"{rehearsal} docker node inspect bravo"))
    assert node["Spec"]["Labels"] == {"own": "1", "zone": "b", "disk": "1"}
    assert "Retention Limit: 5" in repository.run(f"{rehearsal} docker info")

    repository.run("provision up; provision bootstrap")
    assert "tier=db" not in repository.run("provision node ls")
    repository.drift(0)
