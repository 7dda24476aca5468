"""No edit of an inventory deletes the data of its machines."""

import json
import os
import re
from pathlib import Path
from unittest import mock

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.project.project_file import read_project_file, stored_variables

HOSTS = "[swarm_managers]\nlab-node-1\n[swarm_workers]\nlab-db\n"


@pytest.fixture
def staging(unformed):
    Path("hosts.ini").write_text(HOSTS)
    unformed.run("up hosts.ini --create --driver fake --no-consul")
    unformed.run("bootstrap")
    unformed.create_service("shop_db", "data")
    return unformed


def test_a_renamed_host_keeps_its_machine_until_the_hint_is_followed(staging):
    Path("hosts.ini").write_text(HOSTS.replace("lab-db", "lab-new"))
    changes = staging.run("plan --json --exit-on-change", 3)
    assert "provision --cluster lab node remove lab-db" in changes
    assert "node remove lab-db" in staging.run("up --yes --delete-volumes")
    staging.run("bootstrap")
    assert staging.place("shop_db") == staging.machines["lab-db"].index
    staging.refuse("node remove lab-db --yes", "--delete-volumes")
    staging.run("node remove lab-db --yes --delete-volumes")
    staging.run("plan --exit-on-change")
    assert set(staging.machines) == {"lab-node-1", "lab-new"}


def test_another_release_keeps_the_data_if_the_hint_is_followed(staging):
    Path("hosts.ini").write_text(HOSTS.replace("lab-db", "lab-db machine_release=trixie"))
    staging.refuse("up --yes", "node replace lab-db --release trixie")
    staging.run("node replace lab-db --release trixie --yes")
    staging.run("plan --exit-on-change")
    assert staging.place("shop_db") == staging.machines["lab-db"].index


def test_machines_that_do_not_fit_are_refused_with_the_way_to_smaller_ones(unformed):
    Path("hosts.ini").write_text(HOSTS)
    (unformed.folder / "full").touch()
    unformed.refuse("up hosts.ini --create --driver fake", "-e machine_memory=")
    assert "--limit" in unformed.run("plan hosts.ini --create --driver fake", 2)


def test_a_rehearsal_gets_the_settings_of_the_project_that_names_its_inventory(unformed):
    Path("hosts.ini").write_text(HOSTS)
    settings = "consul: {enabled: false}\ndocker: {log_max_size: 7m}\nsubnet: 192.0.2.0/24"
    Path("provision.yaml").write_text(f"name: shop\nservers: [hosts.ini]\n{settings}")
    unformed.run("up --create --driver fake -e machine_memory=1G")
    declaration = Cluster.open(unformed.store.root, "lab").declaration
    assert (declaration.has_consul, declaration.subnet) == (False, None)
    assert [node.memory for node in declaration.nodes] == [1024, 1024]
    assert stored_variables(unformed.store) == {"docker_log_max_size": "7m"}


def test_init_writes_a_project_with_machines_and_jobs_that_rehearse_them(unformed):
    unformed.run("init lab --with machines --with jenkins --with github --with gitlab")
    changes = json.loads(unformed.run("plan --driver fake --json"))["changes"]
    assert [change["node"] for change in changes] == ["manager1", "web1", "db1"]
    assert "\n  environment {\n    PROVISION_REHEARSE" in Path("Jenkinsfile").read_text()
    assert "rehearse: inventory" in Path(".github/workflows/cluster.yml").read_text()
    assert "PROVISION_REHEARSE: inventory" in Path(".gitlab-ci.yml").read_text()


def test_init_describes_a_cluster_with_machines(staging):
    staging.run("init lab")
    assert read_project_file(Path.cwd()).machines == str(Path("hosts.ini").absolute())
    staging.run("plan --exit-on-change")


def test_only_a_new_machine_loses_the_cached_facts_of_its_name(staging):
    facts = staging.store.directory / "facts"
    facts.mkdir()
    for name in staging.machines:
        (facts / name).write_text("{}")
    staging.run("node replace lab-db --yes")
    staging.run("up --yes")
    assert [file.name for file in facts.iterdir()] == ["lab-node-1"]


@pytest.mark.parametrize("nodes", ["", "--nodes 1"])
def test_a_test_and_the_programs_that_it_starts_have_their_own_fact_cache(unformed, nodes):
    Path("hosts.ini").write_text(HOSTS)
    Path("provision.yaml").write_text("machines: hosts.ini")
    Path("ansible.cfg").write_text(
        "[defaults]\nfact_caching = jsonfile\nfact_caching_connection = facts"
    )
    Path("site.yml").write_text(
        """
        - hosts: all,localhost
          gather_facts: false
          tasks:
            - set_fact: {place: test, cacheable: true}
            - fail: {msg: "{{ lookup('env', 'ANSIBLE_CACHE_PLUGIN_CONNECTION') }}"}
        """
    )
    with mock.patch.dict(os.environ):  # The command changes the environment.
        output = unformed.run(f"test site.yml {nodes} --plain --up=--driver=fake", 2)
    assert re.search(r'/clusters/test-[\w-]+/facts"', output)
    assert not Path("facts").exists()


def test_the_inventory_of_a_test_is_read_with_the_users_caches(unformed):
    script = Path("hosts.sh")
    script.write_text(
        '#!/bin/sh\n[ -z "$ANSIBLE_CACHE_PLUGIN_CONNECTION" ] || exit 1\n'
        """echo '{"swarm_managers": ["web1"], "_meta": {"hostvars": {}}}'\n"""
    )
    script.chmod(0o700)
    Path("provision.yaml").write_text("machines: hosts.sh")
    Path("ansible.cfg").write_text("[defaults]\nfact_caching = jsonfile")
    Path("site.yml").write_text("- {hosts: all, gather_facts: false, tasks: [fail: msg=reached]}")
    with mock.patch.dict(os.environ):
        output = unformed.run("test site.yml --plain --up=--driver=fake", 2)
    assert '"reached"' in output
