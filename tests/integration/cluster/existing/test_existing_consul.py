"""provision adopts a Consul that was made by hand, or leaves it alone, and never loses its data.

The tests share three servers and depend on their order.
"""

import json
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.existing.servers import (
    PACKAGES,
    Server,
    command_line,
    existing_servers,
)
from tests.integration.command_line import changes
from tests.software import CONSUL_PROGRAMS
from tests.waiting import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.scenario, pytest.mark.timeout(900)]

KEY = "aGFuZC1tYWRlLWtleS0xNg=="
CONFIG = "/etc/consul.d/consul.hcl"
FILES = (
    "find /etc/consul* /etc/systemd/system/*consul* /usr/bin/consul -type f | sort | xargs md5sum"
)
ORIGINALS = "/var/lib/provision/consul/original"
UNIT = """[Service]
ExecStart=/usr/bin/consul agent {options}
[Install]
WantedBy=multi-user.target
"""


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Server]]:
    """Start three Consul servers: with an own unit, with JSON in another folder, as packaged."""
    with existing_servers(tmp_path_factory.mktemp("servers"), 3) as servers:
        a, b, c = servers
        for server in servers:
            if CONSUL_PROGRAMS:  # Install the program like a package.
                server.run("mv /usr/local/bin/consul /usr/bin/consul")
                options = "$DAEMON_ARGS\nEnvironmentFile=-/etc/default/consul\nUser=consul"
                server.write("/lib/systemd/system/consul.service", UNIT.format(options=options))
            settings = {
                "datacenter": "fra1",
                "data_dir": "/opt/consul",
                "server": True,
                "bootstrap_expect": 3,
                "encrypt": KEY,
                "bind_addr": server.address,
                "retry_join": [a.address],
                "node_meta": {"rack": "r7"},
                "performance": {"raft_multiplier": 2},
            }
            if server is b:
                b.write("/etc/consul/server.json", json.dumps(settings))
            else:
                lines = [f"{key} = {json.dumps(value)}\n" for key, value in settings.items()]
                server.write(CONFIG, "".join(lines).replace('": ', '" = '))
        a.write("/etc/consul.d/web.json", '{"service": {"name": "web", "port": 80}}')
        a.write(
            "/etc/systemd/system/consul.service", UNIT.format(options="-config-dir=/etc/consul.d")
        )
        b.write(
            "/etc/systemd/system/my-consul.service", UNIT.format(options="-config-dir /etc/consul")
        )
        c.write(
            "/etc/default/consul", 'DAEMON_ARGS="-data-dir=/opt/consul -config-dir=/etc/consul.d"'
        )
        c.run("install -d -o consul -g consul /opt/consul")
        for server, unit in ((a, "consul"), (b, "my-consul"), (c, "consul")):
            server.run(f"systemctl daemon-reload; systemctl enable --now {unit}")
        eventually(lambda: a.run("consul kv put app/db precious", check=False), "Consul works")
        yield servers


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> CommandLine:
    return command_line(tmp_path_factory.mktemp("project"))


def inventories(cluster: CommandLine, servers: list[Server]) -> list[str]:
    return [server.inventory(cluster.folder / f"{server.name}.ini") for server in servers]


def state(servers: list[Server]) -> list[str]:
    """Return the files and the process of each Consul."""
    return [server.run(f"{FILES}; pidof consul", check=False) for server in servers]


def value(cluster: CommandLine, key: str = "app/db") -> str:
    return cluster.run("consul", "kv", "get", key).stdout.strip()


def refusal(cluster: CommandLine, *arguments: str) -> str:
    return " ".join(cluster.run(*arguments, expect=2).stderr.split())


def test_a_consul_that_cannot_be_adopted_is_refused_before_anything_is_written(
    cluster: CommandLine, servers: list[Server]
) -> None:
    a, b, c = servers
    a.write("/etc/consul.d/acl.hcl", "acl { enabled = true }")
    before = state(servers)
    message = refusal(cluster, "up", *PACKAGES, "--managers", "1", *inventories(cluster, [a, b]))
    assert f"{a.name}: it has its own ACLs; its cluster has members that are not listed" in message
    assert f"{b.name}: it is a Consul server, but declared as a worker" in message
    assert c.name in message
    assert "consul snapshot save" in message and "--no-consul" in message
    assert state(servers) == before
    assert not (cluster.state / "state.json").exists()
    a.run("rm /etc/consul.d/acl.hcl")


def test_up_announces_the_adoption_and_leaves_consul_as_it_is(
    cluster: CommandLine, servers: list[Server]
) -> None:
    servers[2].run("systemctl stop consul")
    before = state(servers)
    cluster.run("up", *PACKAGES, *inventories(cluster, servers))
    plan = " ".join(cluster.run("plan", *PACKAGES, expect=None).stdout.split())
    assert plan.count("its Consul, with datacenter fra1 and its data in /opt/consul") == 3
    assert "programs then need a token" in plan
    assert "unknown" not in plan
    assert state(servers) == before


def test_the_role_refuses_other_settings_by_itself(
    cluster: CommandLine, servers: list[Server]
) -> None:
    before = state(servers)
    message = refusal(cluster, "bootstrap", "consul", "-e", "consul_data_dir=/var/lib/consul")
    assert "has a Consul that the role did not set up, with its data in /opt/consul" in message
    assert state(servers) == before


def test_a_failed_adoption_is_undone(cluster: CommandLine, servers: list[Server]) -> None:
    before = [server.run(FILES) for server in servers]
    unwritable_log = json.dumps({"consul_extra_config": 'log_file = "/missing/consul.log"'})
    message = refusal(cluster, "bootstrap", "consul", "-e", unwritable_log)
    assert "Its own files are back" in message and "/missing" in message
    assert [server.run(FILES) for server in servers] == before


def test_bootstrap_adopts_consul_with_its_data_and_settings(
    cluster: CommandLine, servers: list[Server]
) -> None:
    a, b, _ = servers
    original = a.run(f"cat {CONFIG}")
    a.run("touch /opt/consul/server_metadata.json")  # Newer servers do not start without access.
    cluster.run("bootstrap", "consul")
    assert not a.run("find /opt/consul ! -user consul")
    assert value(cluster) == "precious"
    assert not any(cluster.verify("-k", "consul and not formed").values())
    assert KEY in cluster.run("consul", "keyring", "-list").stdout
    nodes = cluster.run("consul", "catalog", "nodes", "-node-meta", "rack=r7").stdout
    assert all(re.search(rf"{server.name} .* fra1", nodes) for server in servers)
    assert "web" in cluster.run("consul", "catalog", "services").stdout
    assert a.run(f"cat {ORIGINALS}{CONFIG}") == original
    assert "-config-dir" in a.run(f"cat {ORIGINALS}/etc/systemd/system/consul.service")
    assert b.run("systemctl is-enabled my-consul consul", check=False).split() == [
        "disabled",
        "enabled",
    ]
    assert all(not server.run("ls /var/lib/consul") for server in servers)


def test_a_secured_cluster_keeps_its_stage_without_its_header(
    cluster: CommandLine, servers: list[Server]
) -> None:
    assert changes(cluster.run("bootstrap", "consul").stdout) == 0
    before = state(servers)
    for edit in ("1s/.*/# Ansible managed/", "d"):  # Without any settings, the agents still know.
        for server in servers:
            server.run(f"sed -i '{edit}' {CONFIG}")
        output = cluster.run("bootstrap", "consul", "-v").stdout
        assert output.count("TASK [consul : Configure Consul]") == 1
        assert state(servers) == before


@pytest.mark.parametrize(
    ("setting", "words"),
    [
        ({"consul_extra_config": "no_such_key = 1"}, "invalid config key no_such_key"),
        ({"consul_data_dir": "/srv/consul"}, "would start empty in /srv/consul"),
        (
            {"consul_gossip_key": "k" * 43 + "=", "consul_acl_seed": "s" * 43 + "="},
            "cluster import --take-over",
        ),
    ],
)
def test_a_harmful_setting_changes_nothing(
    cluster: CommandLine, servers: list[Server], setting: dict[str, str], words: str
) -> None:
    before = state(servers)
    assert words in refusal(cluster, "bootstrap", "consul", "-e", json.dumps(setting))
    assert state(servers) == before


def test_all_nodes_get_their_old_configuration_back_if_consul_does_not_start(
    cluster: CommandLine, servers: list[Server]
) -> None:
    before = [server.run(FILES) for server in servers]
    unwritable_log = json.dumps({"consul_extra_config": 'log_file = "/missing/consul.log"'})
    assert "restart Consul" in cluster.run("plan", "-e", unwritable_log, expect=None).stdout
    untouched = state(servers)
    message = refusal(cluster, "bootstrap", "consul", "-e", unwritable_log)
    assert "The previous configuration is back, and Consul runs with it" in message
    assert re.search(r"The journal says: .*/missing", message)
    assert [server.run(FILES) for server in servers] == before
    assert len(set(untouched) & set(state(servers))) == 2
    assert changes(cluster.run("bootstrap", "consul").stdout) == 0


def test_restore_names_the_origin_and_keeps_the_replaced_state(
    cluster: CommandLine, servers: list[Server]
) -> None:
    """The snapshot is from another datacenter with other tokens, as after the hint of `up`."""
    other = Path(__file__).parents[3] / "stored" / "data" / "ba4b41a" / "consul.snap"
    output = cluster.run("consul", "restore", "--yes", str(other)).stdout
    assert re.search(r"Taken +2026-12-26 18:28:08 UTC\nOrigin +ANOTHER CLUSTER", output)
    cluster.run("consul", "kv", "get", "app/db", expect=1)
    (saved,) = (cluster.state / "backups").glob("consul-*.snap")
    assert f"consul restore {saved}" in output
    assert saved.stat().st_mode & 0o077 == 0
    output = cluster.run("consul", "restore", "--yes", str(saved)).stdout
    assert f"this cluster, {cluster.cluster}" in output and servers[0].name in output
    assert value(cluster) == "precious"


def test_an_emptied_server_that_runs_again_is_no_survivor(
    cluster: CommandLine, servers: list[Server]
) -> None:
    a, b, c = servers
    # The first server stops too. Otherwise it might win an election and copy its log to the second.
    for server in servers:
        server.run("systemctl kill -s SIGKILL consul; systemctl stop consul")
    for server in (b, c):
        server.run("rm -r /opt/consul/*")
    b.run("systemctl start --no-block consul")
    find_log = "find /opt/consul/raft -name raft.db -o -name '*.wal'"
    eventually(lambda: b.run(find_log, check=False), "the server has a log")
    output = cluster.run("recover", "consul", "--yes").stdout
    assert f"kept: the data of {a.name}\n" in output
    assert f"discarded: {b.name} (has no data)" in output
    assert value(cluster) == "precious"


def test_the_consul_that_down_has_kept_gets_no_new_secrets(
    cluster: CommandLine, servers: list[Server]
) -> None:
    cluster.run("down", "--yes")
    message = refusal(cluster, "up", *PACKAGES, *inventories(cluster, servers))
    assert "runs the Consul of an earlier cluster" in message
    assert "cluster reclaim" in message
    assert not cluster.state.exists()
