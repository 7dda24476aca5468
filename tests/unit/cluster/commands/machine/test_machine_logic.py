"""Options, templates and paths of the commands for single machines."""

import os
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest

from provision.cluster import servers
from provision.cluster.commands.machine import shell_env, transfer
from provision.cluster.commands.machine.create import MachineOptions, _cluster_with
from provision.cluster.commands.machine.engine_options import engine_variables
from provision.cluster.commands.machine.view import STATES, aligned, render
from provision.cluster.model.declaration import FIRST_NAMED_INDEX, DeclaredNode
from provision.cluster.model.request import ClusterRequest, apply
from provision.errors import UsageError
from provision.machines.driver import Endpoint
from tests.declarations import declared
from tests.unit.cluster.static_cluster import static_cluster


def test_engine_options_become_variables() -> None:
    assert engine_variables(
        opts=["log-opt=max-size=5m", "debug", "mtu=1400", "dns=10.0.0.1", "dns=10.0.0.2"],
        labels=["a=b"],
        insecure_registries=["r:5000"],
        mirrors=["https://m"],
        environment=["HTTP_PROXY=http://u:p@h/?a=b"],
        storage_driver="overlay2",
        install_url="https://mirror.example/linux/",
    ) == {
        "docker_daemon_options": {
            "log-opts": {"max-size": "5m"},
            "debug": True,
            "mtu": 1400,
            "dns": ["10.0.0.1", "10.0.0.2"],
            "labels": ["a=b"],
            "storage-driver": "overlay2",
        },
        "docker_insecure_registries": ["r:5000"],
        "docker_registry_mirrors": ["https://m"],
        "docker_environment": {"HTTP_PROXY": "http://u:p@h/?a=b"},
        "docker_repository_url": "https://mirror.example/linux",
        "docker_source": "docker-ce",
    }
    assert engine_variables() == {}


@pytest.mark.parametrize(
    ("keywords", "reason"),
    [
        ({"opts": ["live-restore"]}, "swarm"),
        ({"opts": ["tlsverify=false"]}, "TLS is always on"),
        ({"opts": ["add-runtime=crun"]}, "is not valid"),
        ({"opts": ["default-ulimit=nofile=many"]}, "is not valid"),
        ({"opts": ["default-address-pool=size=24"]}, "is not valid"),
        ({"labels": ["novalue"]}, "has no value"),
        ({"install_url": "https://get.docker.com"}, "is a script"),
    ],
)
def test_invalid_engine_options_are_refused(keywords: dict[str, Any], reason: str) -> None:
    with pytest.raises(UsageError, match=reason):
        engine_variables(**keywords)


def test_structured_engine_options_have_the_format_of_daemon_json() -> None:
    opts = [
        "add-runtime=crun=/usr/bin/crun",
        "default-ulimit=nofile=1024:2048",
        "default-ulimit=memlock=-1",
        "default-address-pool=base=10.9.0.0/16,size=24",
        "authorization-plugin=opa",
    ]
    assert engine_variables(opts=opts)["docker_daemon_options"] == {
        "runtimes": {"crun": {"path": "/usr/bin/crun"}},
        "default-ulimits": {
            "nofile": {"Name": "nofile", "Soft": 1024, "Hard": 2048},
            "memlock": {"Name": "memlock", "Soft": -1, "Hard": -1},
        },
        "default-address-pools": [{"base": "10.9.0.0/16", "size": 24}],
        "authorization-plugins": ["opa"],
    }


def test_templates_render_fields_and_refuse_unsupported_syntax() -> None:
    value = {"Name": "a", "Driver": {"IP": "1.2.3.4", "None": None}, "Up": True}
    assert (
        render(r"{{.Name}}\t{{ .Driver.IP }} {{.Up}}{{.Driver.None}}", value) == "a\t1.2.3.4 true"
    )
    assert render("{{json .Driver}}", value) == '{"IP": "1.2.3.4", "None": null}'
    with pytest.raises(UsageError, match=r"no field \.Nam") as caught:
        render("{{.Nam}}", value)
    assert "'Name'" in (caught.value.hint or "")
    with pytest.raises(UsageError, match="does not support"):
        render("{{range .Name}}x{{end}}", value)


@pytest.mark.parametrize(
    ("text", "place"),
    [
        ("web:/tmp/x", ("web", "/tmp/x")),
        ("root@web:x", ("web", "x")),
        ("web:", ("web", "")),
        ("./a:b", None),
        ("/a:b", None),
        ("plain", None),
    ],
)
def test_paths_on_machines_are_recognized(text: str, place: tuple[str, str] | None) -> None:
    assert transfer.remote(text) == place


def test_columns_are_aligned() -> None:
    assert aligned(["NAME\tSTATE", "web-1\tRunning", "a"]) == [
        *("NAME    STATE", "web-1   Running", "a")
    ]


def test_values_are_quoted_for_each_shell() -> None:
    values = {"V": "it's $HOME"}
    assert shell_env.set_lines("bash", values) == ["""export V='it'"'"'s $HOME'"""]
    assert shell_env.set_lines("fish", values) == ["set -gx V 'it\\'s $HOME';"]
    assert shell_env.set_lines("powershell", values) == ["$Env:V = 'it''s $HOME'"]
    assert shell_env.this_shell({"SHELL": "/usr/bin/fish"}) == "fish"
    assert shell_env.this_shell({"SHELL": "/bin/dash"}) == shell_env.this_shell({}) == "bash"


@pytest.mark.parametrize(
    "shell", [name for name in ("bash", "sh", "zsh", "fish") if shutil.which(name)]
)
def test_installed_shells_accept_the_commands(shell: str, tmp_path: Path) -> None:
    value = """/a b/it's \\ $HOME "q" `id` %x%"""
    lines = shell_env.set_lines(shell, {"DOCKER_HOST": value})
    lines += ["printenv DOCKER_HOST", *shell_env.unset_lines(shell), "printenv DOCKER_HOST"]
    process = subprocess.run(
        [shell, "-c", "\n".join([*lines, "true"])],
        capture_output=True,
        text=True,
        env={"PATH": os.environ["PATH"], "HOME": str(tmp_path)},
    )
    assert (process.stdout, process.stderr, process.returncode) == (value + "\n", "", 0)


def test_servers_are_read_from_an_inventory(tmp_path: Path) -> None:
    file = tmp_path / "hosts.ini"
    file.write_text("web-1 ansible_host=10.0.0.1 ansible_user=ops\ndb-1 ansible_port=2222\n")
    web, database = servers.read_servers([str(file)])
    assert (web.name, web.index, web.driver) == ("web-1", FIRST_NAMED_INDEX, "static")
    assert web.options == {"address": "10.0.0.1", "user": "ops"}
    assert database.options == {"address": "db-1", "port": "2222"}


@pytest.mark.parametrize("text", ["nowhere/hosts.yml", "root@", "-oProxyCommand=x", "a b"])
def test_up_refuses_what_is_neither_a_server_nor_an_inventory(text: str) -> None:
    with pytest.raises(UsageError, match="neither a server nor an existing inventory"):
        servers.read_servers([text])


def test_servers_of_a_yaml_inventory_can_be_saved(tmp_path: Path) -> None:
    file = tmp_path / "hosts.yml"
    file.write_text("all: {hosts: {web-1: {ansible_host: 10.0.0.1}}}\n")
    declaration = apply(ClusterRequest(named=servers.read_servers([str(file)])), "lab")
    endpoint = Endpoint(address="10.0.0.1", user="root", port=22)
    cluster = static_cluster(tmp_path, {"web-1": endpoint}, declaration)
    assert "web-1" in cluster.store.inventory.read_text()


def test_named_machines_come_after_counted_ones_and_share_roles() -> None:
    named = (
        DeclaredNode("b", FIRST_NAMED_INDEX, "docker"),
        DeclaredNode("a", FIRST_NAMED_INDEX + 1, "static"),
    )
    declaration = apply(ClusterRequest(named=named), "lab")
    assert declaration.numbered == []
    assert [spec.name for spec in declaration.specs()] == ["b", "a"]
    assert [declaration.resolve(node).swarm for node in declaration.nodes] == ["manager", "worker"]
    larger = apply(
        ClusterRequest(named=[DeclaredNode("c", FIRST_NAMED_INDEX, "static")]), "lab", declaration
    )
    assert [(entry.name, entry.index - FIRST_NAMED_INDEX) for entry in larger.nodes] == [
        ("b", 0),
        ("a", 1),
        ("c", 2),
    ]
    with pytest.raises(UsageError, match="cannot have 101 other nodes"):
        declared(nodes=FIRST_NAMED_INDEX, named=named)


def test_states_have_the_names_of_docker_machine() -> None:
    assert set(STATES.values()) == {"Running", "Stopped", "Error", "Not Found"}


def test_a_new_machine_does_not_take_the_role_of_a_manager(tmp_path: Path) -> None:
    """The new machine gets index 101, which a removed manager had."""
    declaration = declared(nodes=0, managers=1, named=(DeclaredNode("old", 102, "static"),))
    cluster = static_cluster(tmp_path, {"old": Endpoint("192.0.2.1", "root")}, declaration)
    machine = MachineOptions("new", "static", options={"address": "192.0.2.2"})
    managers = _cluster_with(cluster.store, machine).declaration.managers
    assert [node.index for node in managers] == [102]
