"""Which nodes a workspace may change, judged from their marks and certificates."""

import ast
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

import provision
from provision.cluster.cluster import Cluster
from provision.cluster.commands.sharing.consul_secrets import Agent
from provision.cluster.credentials import certificates, docker_tls
from provision.cluster.model.declaration import FIRST_NAMED_INDEX, DeclaredNode
from provision.cluster.nodes.former_servers import Departure
from provision.cluster.steps.ownership import new_mark
from provision.cluster.survey import owner
from provision.cluster.survey.model import NodeSurvey, Survey
from provision.cluster.survey.owner import FOUND, OWN, Mark
from provision.errors import UsageError
from provision.machines.driver import Endpoint
from provision.transport.pool import SessionPool
from tests.declarations import declared
from tests.unit.cluster.static_cluster import static_cluster


@pytest.fixture
def cluster(tmp_path: Path) -> Cluster:
    server = DeclaredNode("web", FIRST_NAMED_INDEX, "static", options={"address": "127.0.0.1"})
    declaration = declared(nodes=0, managers=1, named=(server,))
    cluster = static_cluster(tmp_path, {"web": Endpoint("127.0.0.1", "root", 1)}, declaration)
    docker_tls.ensure(cluster)
    return cluster


def survey_of(mark: Mark | str | None = None, **answer: Any) -> Survey:
    text = mark.dump() if isinstance(mark, Mark) else mark
    return Survey({"web": NodeSurvey("web", owner={"mark": text, **answer})})


def certificate_of(name: str) -> str:
    return certificates.new_server(certificates.new_authority(name), ["web"]).certificate


@pytest.mark.parametrize(
    "mark",
    [
        Mark("lab", "another"),
        Mark("shop", "another"),
        Mark("shop", "another", is_created=True, parts={"swarm": OWN}),
    ],
)
def test_a_node_of_another_cluster_is_refused(cluster: Cluster, mark: Mark) -> None:
    with pytest.raises(UsageError, match=f"cluster '{mark.cluster}'") as caught:
        owner.refuse(cluster, survey_of(mark))
    assert "cluster import FILE" in str(caught.value.hint)
    assert " down" not in str(caught.value.hint)


def test_a_created_machine_may_be_adopted_until_its_cluster_is_formed(cluster: Cluster) -> None:
    mark = Mark("shop", "another", is_created=True)
    owner.refuse(cluster, survey_of(mark, swarm=True))
    with pytest.raises(UsageError, match="belongs to cluster 'shop'"):
        owner.refuse(cluster, survey_of(mark, consul=True))


@pytest.mark.parametrize("name", ["lab", "a" * 40])
def test_a_node_without_a_mark_is_recognized_by_its_certificate(
    cluster: Cluster, name: str
) -> None:
    certificate = certificate_of(f"provision {name}")
    with pytest.raises(UsageError, match=f"cluster '{name}', which an earlier release"):
        owner.refuse(cluster, survey_of(certificate=certificate, swarm=True))
    owner.refuse(cluster, survey_of(certificate=certificate))
    owner.refuse(cluster, survey_of("", certificate=certificate, swarm=True))
    owner.refuse(cluster, survey_of(certificate=certificate_of("a company's"), swarm=True))


@pytest.mark.parametrize(
    "text", ["{", "[]", '{"cluster": "a; b"}', '{"cluster": "lab", "taken_over": "1"}']
)
def test_a_damaged_mark_does_not_release_a_node(cluster: Cluster, text: str) -> None:
    with pytest.raises(UsageError, match="belongs to cluster 'shop'"):
        owner.refuse(cluster, survey_of(text, certificate=certificate_of("provision shop")))


def test_an_unmarked_swarm_counts_as_found_unless_it_is_newer(cluster: Cluster) -> None:
    certificate = docker_tls.TlsFiles.of(cluster.store).server("web")[0].read_text()
    survey = survey_of(certificate=certificate, swarm=True, consul=True, newer=["consul"])
    assert owner.is_own(cluster, survey.nodes["web"])
    assert owner.mark_of(survey.nodes["web"]) == Mark("lab", parts={"swarm": FOUND, "consul": OWN})


def test_the_latest_home_wins_even_if_its_clock_is_behind(cluster: Cluster) -> None:
    mark = replace(new_mark(cluster, "web", {}), home="bob\x1b[2J\n@b:/w", taken_over=1 << 60)
    with pytest.raises(owner.ReplacedHome, match="taken over by bob @b:/w"):
        owner.refuse(cluster, survey_of(mark))
    cluster.store.take_over(after=mark.taken_over)
    owner.refuse(cluster, survey_of(mark))


def test_lost_secrets_are_refused_although_no_node_answers(cluster: Cluster) -> None:
    silent = Survey(silent={"web": "no route"})
    owner.refuse(cluster, silent)
    cluster.store.secrets.unlink()
    with pytest.raises(UsageError, match=r"its secrets in .* are lost"):
        owner.refuse(cluster, silent)
    cluster.store.reclaiming.touch()
    with pytest.raises(UsageError, match="only partly reclaimed"):
        owner.refuse(cluster, silent)


@pytest.mark.parametrize("parts", [{}, {"swarm": FOUND, "consul": FOUND}])
def test_down_keeps_what_the_cluster_has_not_formed(
    cluster: Cluster, parts: dict[str, str]
) -> None:
    survey = survey_of(new_mark(cluster, "web", parts), swarm=True, consul=True)
    with SessionPool() as sessions:
        departure = Departure.plan(cluster, sessions, survey, ["web"])
    assert departure.leaving == {"web": []}
    effects = [(effect.verb, effect.name) for effect in departure.effects()]
    assert effects == [("keep", "the swarm"), ("keep", "Consul's data")]


def test_a_template_in_consuls_configuration_does_not_become_a_variable() -> None:
    agent = Agent.parse('datacenter = "{{ x }}"\ndata_dir = "/{{ x }}"\nserver = true\n')
    assert (agent.datacenter, agent.data_dir, agent.is_server) == ("", "", True)


def test_commands_open_clusters_for_change_only_through_the_guard() -> None:
    root = Path(provision.__file__).parent / "cluster"
    unguarded = []
    for file in root.rglob("*.py"):
        text = file.read_text()
        uses = {ast.unparse(n) for n in ast.walk(ast.parse(text)) if isinstance(n, ast.Attribute)}
        if "Cluster.open_for_change" in uses and "require_owner(" not in text:
            unguarded.append(file.name)
    assert unguarded == ["exporting.py"]  # It changes no node.
