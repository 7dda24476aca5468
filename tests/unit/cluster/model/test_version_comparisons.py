"""The roles and the commands reach the same verdicts about versions."""

import json
import os

import pytest

from provision.cluster.model.upgrade_path import numbers, require_supported
from provision.cluster.survey.software import Software
from provision.errors import UsageError
from provision.located import load_yaml
from provision.resources import resource
from provision.templating.templar import Templar
from tests import forked

CONSUL_CHANGES = [
    ("1.21.5", "1.21.5", True),
    ("1.21.5+ent", "1.21.5+ent", True),
    ("1.21.5+ent.fips1402", "1.21.5+ent.fips1402", True),
    ("1.23.0-dev", "1.23.0-dev", True),
    ("1.22.0-rc1", "1.22.0", True),
    ("1.22.0-rc1+ent", "1.22.0-rc2+ent", True),
    ("1.21.5+ent", "1.21.10+ent", True),
    ("1.21.5+ent", "2.0.3+ent", True),
    ("1.8.7", "1.10.12", True),
    ("2.0.4", "2.2.1", True),
    ("1.21.10+ent", "1.21.5+ent", False),
    ("1.22.0-rc1", "1.21.5", False),
    ("1.21.5+ent", "2.1.0+ent", False),
    ("1.9.17", "1.11.0-beta1", False),
    ("2.0.4", "2.3.1", False),
]
"""The cluster's version, a new version, and whether the new one may be installed."""

DOCKER_REQUESTS = [
    ("20.10.24+dfsg1", "20.10", True),
    ("20.10.24+dfsg1", "20.10.24+dfsg1-1+deb12u1", True),
    ("20.10.24+dfsg1", "20.10.2", False),
    ("18.06.3-ce", "18.06.3~ce~3-0~debian", True),
    ("28.1.1", "5:28.1.1-1~debian.12~bookworm", True),
    ("28.10.0", "28.1", False),
    ("28.2.2-0ubuntu1~24.04.1", "28.*", True),
    ("29.0.0-rc.1", "5:29.0.0~rc.1-1~debian.13~trixie", True),
    ("29.0.0-rc.1", "5:28", False),
]
"""The version that dockerd prints, docker_version, and whether they match."""


def role_variable(role, name, **facts):
    variables = {**load_yaml(resource("playbooks", "roles", role, "vars", "main.yml")), **facts}
    return Templar().scope(variables)[name]


@pytest.fixture(scope="module")
def role_output(tmp_path_factory):
    """Let the role choose a version for one new node per row."""
    folder = tmp_path_factory.mktemp("versions")
    hosts = {
        f"row{row}": {
            "consul_remembered": {"version": old, "source": "file"},
            "consul_source": "auto" if old == new else "file",
            "consul_file_output": {"stdout": f"Consul v{new}\nRevision 1234"},
            "consul_version_output": {},
        }
        for row, (old, new, _) in enumerate(CONSUL_CHANGES)
    }
    role = {"name": str(resource("playbooks", "roles", "consul")), "tasks_from": "choose_version"}
    tasks = [{"import_role": role, "ignore_errors": True}]
    play = {"hosts": "all", "connection": "local", "gather_facts": False, "tasks": tasks}
    (folder / "hosts.yml").write_text(json.dumps({"all": {"hosts": hosts}}))
    (folder / "site.yml").write_text(json.dumps([play]))
    command = ["play", "-i", "hosts.yml", "site.yml"]
    result = forked.run(command, cwd=folder, env=os.environ, timeout=120, merge_output=True)
    refusals = sum(not is_allowed for *_, is_allowed in CONSUL_CHANGES)
    assert result.stdout.count("ignored=0") == len(hosts) - refusals, result.stdout
    return result.stdout


@pytest.mark.parametrize(("old", "new", "is_allowed"), CONSUL_CHANGES)
def test_role_and_command_allow_the_same_versions_of_consul(role_output, old, new, is_allowed):
    row = CONSUL_CHANGES.index((old, new, is_allowed))
    assert (f"cannot be installed on row{row}," not in role_output) == is_allowed
    if is_allowed:
        require_supported([old], new)
    else:
        with pytest.raises(UsageError):
            require_supported([old], new)


def test_without_a_record_a_new_node_gets_the_suffix_of_the_others():
    hosts = {
        version: {"consul_version_output": {"stdout": f"Consul v{version}\nRevision 1234"}}
        for version in ("1.21.5+ent", "1.21.10+ent", "1.9.0")
    }
    facts = {"ansible_play_hosts": list(hosts), "hostvars": hosts}
    assert role_variable("consul", "consul_newest_in_play", **facts) == "1.21.10+ent"


@pytest.mark.parametrize(("installed", "requested", "matches"), DOCKER_REQUESTS)
def test_role_and_command_match_the_same_versions_of_docker(installed, requested, matches):
    output = f"Docker version {installed}, build 297e128"
    facts = {"docker_version_output": {"stdout": output}, "docker_version": requested}
    assert role_variable("docker", "docker_has_wanted_version", **facts) is matches
    version, prefix = numbers(Software.parse(f"docker={output}").docker.version), numbers(requested)
    assert (version[: len(prefix)] == prefix) is matches
