"""Logic of the swarm role that can be tested without nodes."""

from pathlib import Path

import pytest
import yaml

from provision.resources import resource
from tests.unit.roles.selection import named_tasks, run_in_role
from tests.unit.runner.harness import Project


@pytest.mark.parametrize(
    ("addresses", "routed", "declared_pool", "pool"),
    [
        (["192.168.0.2"], ["172.16.0.0/16"], [], []),
        (["fd00::2"], [], [], []),
        (["10.0.0.2"], [], [], ["10.255.0.0/16"]),
        (["10.255.0.2", "10.254.0.2:2377", "172.253.0.2"], [], [], ["10.253.0.0/16"]),
        (["198.18.0.2"], ["10.255.0.0/16"], [], ["10.254.0.0/16"]),
        (["10.0.0.2"], [f"10.{number}.0.0/16" for number in range(256)], [], ["172.16.0.0/16"]),
        (["10.0.0.2"], [], ["172.30.0.0/16"], ["172.30.0.0/16"]),
    ],
)
def test_the_address_pool_avoids_the_addresses_and_routes_of_nodes(
    tmp_path: Path,
    addresses: list[str],
    routed: list[str],
    declared_pool: list[str],
    pool: list[str],
) -> None:
    file = resource("playbooks", "roles", "swarm", "tasks", "create.yml")
    choose_pool = yaml.safe_load(file.read_text())[1]
    role_variables = yaml.safe_load((file.parents[1] / "vars" / "main.yml").read_text())
    variables = {
        "swarm_statuses": [{"address": address} for address in addresses],
        "swarm_default_addr_pool": declared_pool,
        "swarm_taken_networks": routed,
    }
    choose_pool["vars"]["swarm_pool_candidates"] = role_variables["swarm_pool_candidates"]
    run = Project(tmp_path).tasks(yaml.safe_dump([choose_pool]), "a", extra_vars=variables)
    (result,) = run.results("a")
    assert result["ansible_facts"] == {"swarm_address_pool": pool}


PEERS = {"Peers": [{"Name": "one", "IP": "192.0.2.1"}]}


@pytest.mark.parametrize(
    ("entries", "removed"),
    [
        pytest.param([{"Containers": None}], [], id="live"),
        pytest.param([{}], [], id="live on Docker 29"),
        pytest.param([{"Containers": {}} | PEERS], ["services"], id="removed"),
        pytest.param([{"Containers": {}}], ["services"], id="removed without peers"),
        pytest.param([PEERS], ["services"], id="removed on Docker 29"),
        pytest.param([PEERS, {}], [], id="removed and created again"),
        pytest.param([PEERS | {"Name": "other"}], [], id="not declared"),
    ],
)
def test_only_a_removed_network_that_must_be_created_is_waited_for(tmp_path, entries, removed):
    file = resource("playbooks", "roles", "swarm", "vars", "main.yml")
    task = {
        "set_fact": {"removed": "{{ swarm_removed_networks }}"},
        "vars": yaml.safe_load(file.read_text()),
    }
    variables = {
        "swarm_networks": [{"name": "services"}],
        "swarm_listed": {"networks": [{"Name": "services"} | entry for entry in entries]},
    }
    run = Project(tmp_path).tasks(yaml.safe_dump([task]), "a", extra_vars=variables)
    (result,) = run.results("a")
    assert result["ansible_facts"] == {"removed": removed}


@pytest.mark.parametrize("is_declared", [True, False])
@pytest.mark.parametrize("role", ["manager", "worker", None])
def test_the_order_of_hosts_changes_no_role_in_a_swarm(tmp_path, role, is_declared):
    name = "Check that the order of the hosts changes no member's role"
    cluster = "id" if role == "manager" else ""
    variables = {
        "provision_chooses_roles": True,
        "provision_swarm_managers": ["a"] if is_declared else ["b"],
        "swarm_status": {"node": "n" if role else "", "cluster": cluster, "manager_address": ""},
    }
    tasks = named_tasks("swarm", "preconditions.yml", name)
    run = run_in_role(tmp_path, "swarm", tasks, extra_vars=variables)
    assert bool(run.exit_code) == (role == ("worker" if is_declared else "manager"))
