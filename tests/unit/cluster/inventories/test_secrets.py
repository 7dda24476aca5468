"""Values from a vault reach neither the stored SSH arguments nor a plan."""

import textwrap
from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any

import pytest

from provision.cluster.inventories.passwords import Passwords, using
from provision.cluster.node_variables import vault_texts
from provision.cluster.survey import docker
from provision.errors import UsageError
from provision.inventory import Vault
from tests.unit.cluster.inventories.project import Project

VAULT = Vault({"default": "open"})


@pytest.fixture(autouse=True)
def _inventory(project: Project) -> Iterator[None]:
    project.write("inv/hosts.ini", "a ansible_host=127.0.0.1\n")
    project.write("inv/group_vars/all/vault.yml", VAULT.encrypt("in_file: hunter2\npin: 4711\n"))
    inline = textwrap.indent(VAULT.encrypt("hunter3"), "  ")
    project.write(
        "inv/group_vars/all/vars.yml",
        f"plain: open\nindirect: '{{{{ in_file }}}}'\ninline: !vault |\n{inline}",
    )
    with using(Passwords(vault=VAULT)):
        yield


def set_proxy(project: Project, expression: str) -> None:
    arguments = f"-o 'ProxyCommand=false {{{{ {expression} }}}}'"
    project.write("inv/host_vars/a.yml", f'ansible_ssh_common_args: "{arguments}"\n')


@pytest.mark.parametrize(
    "expression",
    ["in_file", "inline", "pin", "indirect | b64encode", "hostvars.a.in_file | default(1)"],
)
def test_ssh_arguments_from_a_vault_are_refused(project: Project, expression: str) -> None:
    set_proxy(project, expression)
    with pytest.raises(UsageError, match="common_args uses a value from a vault") as caught:
        project.propose("inv")
    assert "hunter" not in str(caught.value)


def test_other_ssh_arguments_are_stored(project: Project) -> None:
    set_proxy(project, "plain")
    options = project.propose("inv").declaration.node("a").options
    assert options["ssh-arguments"] == "-o 'ProxyCommand=false open'"


def test_a_plan_hides_settings_from_a_vault(project: Project) -> None:
    project.write("inv/host_vars/a.yml", "docker_daemon_options: {labels: ['k={{ in_file }}']}\n")
    settings = [["labels", ["k=earlier"], ["k=hunter2"]], ["mtu", None, 1400]]
    node = SimpleNamespace(
        name="a",
        engine="stopped",
        is_new=False,
        is_in_swarm=False,
        services=None,
        network={},
        docker={"settings": settings},
    )
    survey: Any = SimpleNamespace(nodes={"a": node})
    changes = list(docker.changes(project.up("inv"), survey))
    assert [change.details for change in changes] == ["labels: *** -> ***", "mtu: not set -> 1400"]
    assert "k=" not in repr(changes)


def test_the_settings_from_a_vault_are_known(project: Project) -> None:
    project.write(
        "inv/host_vars/a.yml",
        """
        docker_daemon_options: {labels: ["key={{ inline }}"]}
        docker_data_root: "/srv/{{ in_file }}"
        docker_log_max_size: "{{ plain }}"
        docker_mtu: "{{ ansible_default_ipv4.mtu }}"
        """,
    )
    for cluster in (project.propose("inv"), project.up("inv")):
        assert vault_texts(cluster, "a", "docker_") == {"key=hunter3", "/srv/hunter2"}
