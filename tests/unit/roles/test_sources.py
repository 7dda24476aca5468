"""When the roles docker and consul replace the vendor's release with Debian's package.

The answer of the download site is given, so these tests send no request.
"""

from pathlib import Path
from typing import Any

import pytest

from tests.unit.roles.selection import named_tasks, run_in_role

NO_ANSWER = -1
CREATED = {"provision_created_machines": ["a"]}
MIRRORS = {"docker_repository_url": "https://m/linux", "consul_release_url": "https://m/consul"}
FALLEN_BACK = {
    "docker_cluster_source": "distribution",
    "docker_cluster_fallback": "no answer",
    "consul_remembered": {"version": "1.8.7", "source": "distribution", "fallback": "no answer"},
}

pytestmark = pytest.mark.parametrize("role", ["docker", "consul"])


def tasks_of(role: str) -> list[dict[str, Any]]:
    """Return the tasks that choose the source, without the probe and the installation."""
    if role == "docker":
        return named_tasks(role, "source.yml")[1:]
    names = (
        "Choose the version of Consul",
        "Check that a server does not follow the cluster's fallback",
    )
    (probe,) = named_tasks(role, "source.yml", "Check that the release can be downloaded")
    decision = {"block": named_tasks(role, "probe.yml")[1:3], "when": probe["when"]}
    return [*named_tasks(role, "source.yml", *names), decision]


def outcome(folder: Path, role: str, status: int, **variables: Any) -> str:
    """Return the chosen source of a node without software, or the error."""
    node = {
        f"{role}_probe": {"status": status},
        f"{role}_version_output": {"rc": 2, "stdout": ""},
        "docker_origin": {"stdout": "", "stdout_lines": []},
    }
    show = {"debug": {"msg": f"{{{{ {role}_chosen_source }}}}"}}
    variables.setdefault("ansible_facts", {"distribution": "Debian"})
    tasks = [{"set_fact": node}, *tasks_of(role), show]
    return str(run_in_role(folder, role, tasks, extra_vars=variables).results("a")[-1]["msg"])


@pytest.mark.parametrize("status", [NO_ANSWER, 403, 407])
def test_a_created_machine_falls_back_offline(tmp_path: Path, role: str, status: int) -> None:
    assert outcome(tmp_path, role, status, **CREATED) == "distribution"


@pytest.mark.parametrize("status", [200, 429, 503])
def test_a_site_that_answers_is_not_replaced(tmp_path: Path, role: str, status: int) -> None:
    assert outcome(tmp_path, role, status, **CREATED) in ("docker-ce", "release")


@pytest.mark.parametrize(
    ("status", "variables"),
    [(NO_ANSWER, {}), (NO_ANSWER, CREATED | MIRRORS), (404, CREATED), (200, FALLEN_BACK)],
    ids=["server", "mirror", "wrong URL", "server in a cluster that fell back"],
)
def test_otherwise_debians_package_needs_a_request(
    tmp_path: Path, role: str, status: int, variables: dict[str, Any]
) -> None:
    assert f"-e {role}_source=distribution`" in outcome(tmp_path, role, status, **variables)
    request = {f"{role}_source": "distribution"}
    assert outcome(tmp_path, role, status, **variables, **request) == "distribution"


def test_a_created_machine_follows_its_clusters_fallback(tmp_path: Path, role: str) -> None:
    assert outcome(tmp_path, role, 200, **CREATED, **FALLEN_BACK) == "distribution"
