"""`up` checks a project's variables against the roles' specifications."""

import pytest
import yaml

from provision.cluster.commands.up import role_arguments
from provision.cluster.project.project_file import read_project_file, role_variables
from provision.errors import UsageError
from provision.runner.actions.validate_argument_spec import find_errors

OWN_VALUES = {
    "docker_restart": "unless-stopped",
    "consul_containers": ["web", "db"],
    "docker_image": {"name": "web"},
}


def with_variables(project, source, variables):
    text = yaml.safe_dump(variables)
    project.write("group_vars/all.yml", text if source == "inventory" else "")
    cluster = project.propose(project.write("hosts.ini", "a"))
    if source == "provision.yaml":
        project.write("provision.yaml", yaml.safe_dump({"variables": variables}))
    cluster.use_settings(read_project_file(project.folder), variables if source == "-e" else None)
    return cluster


@pytest.mark.parametrize("source", ["-e", "provision.yaml", "inventory"])
def test_a_project_keeps_its_own_variables(project, source):
    cluster = with_variables(project, source, OWN_VALUES)
    (warning,) = role_arguments.check(cluster, install=True)
    assert "consul_containers" in warning
    in_dry_run = OWN_VALUES | role_arguments.set_by_up(cluster, ["a"])
    for specs in map(role_variables, ("docker", "consul")):
        assert not find_errors(
            specs, {name: in_dry_run[name] for name in in_dry_run.keys() & specs}
        )


def test_the_variables_keep_their_meaning_for_the_roles(project):
    cluster = with_variables(project, "-e", {"docker_restart": "false", "docker_start": "later"})
    assert role_arguments.set_by_up(cluster, ["a"])["docker_restart"] is False
    with pytest.raises(UsageError, match="needs docker_start"):
        role_arguments.check(cluster, install=True)
