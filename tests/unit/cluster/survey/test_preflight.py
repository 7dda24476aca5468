"""`up` and `doctor` warn once about features that the nodes' kernels lack."""

import gzip
import json
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from provision.agent.system import kernel
from provision.cluster.survey import preflight
from provision.machines.store import ClusterStore
from provision.verify.checks.base import Answer, ClusterView, Node
from tests.unit.fake_nodes import FakeNodes

NODES = [Node(f"n{n}", f"10.0.0.{n}", "manager", "server") for n in (1, 2)]


@dataclass
class Kernels(FakeNodes):
    """Nodes whose kernels lack the given features."""

    lacking: dict[str, list[str]]
    boots: dict[str, str] = field(default_factory=dict)

    def probe(self, node, function, arguments) -> Answer:
        if node not in self.lacking:
            return Answer(255, "", "no route to host")
        survey = kernel.Survey("6.1", self.boots.get(node, node), self.lacking[node])
        return Answer(0, json.dumps(survey), "")


def warnings(store: ClusterStore, kernels: Kernels) -> list[str]:
    lines: list[str] = []
    preflight.warn(store, ClusterView(NODES, kernels), lambda machine, line: lines.append(line))
    return lines


def test_features_missing_on_all_nodes_cause_one_warning(tmp_path: Path) -> None:
    lacking = Kernels({"n1": ["ESP", "IPVS"], "n2": ["ESP", "IPVS"]})
    (warning,) = warnings(ClusterStore(tmp_path, "lab"), lacking)
    assert warning == (
        "warning: the kernel of the nodes does not support Swarm's routing mesh, virtual IPs or "
        "encrypted overlay networks; run `provision doctor` for alternatives"
    )


def test_the_warning_is_repeated_only_after_a_change(tmp_path: Path) -> None:
    store = ClusterStore(tmp_path, "lab")
    lacking = Kernels({"n1": [], "n2": ["ESP"]})
    first = warnings(store, lacking)
    assert "the kernel of n2 does not support encrypted overlay networks;" in first[0]
    assert warnings(store, lacking) == []
    assert len(warnings(store, Kernels({"n1": ["IPVS"], "n2": ["ESP"]}))) == 2
    assert warnings(store, Kernels({"n1": [], "n2": []})) == []
    assert warnings(store, lacking) == first


def test_a_node_that_does_not_answer_causes_no_warning(tmp_path: Path) -> None:
    assert warnings(ClusterStore(tmp_path, "lab"), Kernels({"n1": ["ESP"]})) == []


def test_a_container_of_this_machine_lacks_only_what_this_machine_lacks(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(kernel, "survey", lambda: kernel.Survey("6.1", "here", ["ESP"]))
    kernels = Kernels({"n1": ["ESP", "IPVS"], "n2": ["IPVS"]}, {"n1": "here"})
    view = ClusterView(NODES, kernels)
    lacking = preflight.lacking_features(view)
    assert {features[0].name: nodes for features, nodes in lacking.items()} == {
        "ESP": ["n1"],
        "IPVS": ["n2"],
    }
    # `doctor` has already reported the kernel of this machine.
    assert list(preflight.lacking_features(view, elsewhere=True).values()) == [["n2"]]


def write(root: Path, name: str, text: str) -> None:
    path = root / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(gzip.compress(text.encode()) if name.endswith(".gz") else text.encode())


def test_a_kernel_with_unknown_features_causes_no_warning(tmp_path: Path) -> None:
    assert kernel.missing_features(str(tmp_path), "6.1") == []
    write(tmp_path, "lib/modules/6.1/modules.dep", "kernel/net/ip_vs.ko:\n")
    names = {feature.name for feature in kernel.missing_features(str(tmp_path), "6.1")}
    assert "ESP" in names and "IPVS" not in names


def test_a_module_that_a_container_cannot_see_does_not_count_as_missing(tmp_path: Path) -> None:
    write(tmp_path, "proc/config.gz", "CONFIG_IP_VS=m\n# CONFIG_INET_ESP is not set\n")
    names = {feature.name for feature in kernel.missing_features(str(tmp_path), "6.1")}
    assert "ESP" in names and "IPVS" not in names


@pytest.mark.parametrize("has", [True, False])
def test_networks_and_services_have_hints_about_missing_features(
    monkeypatch: pytest.MonkeyPatch, has: bool
) -> None:
    monkeypatch.setattr(kernel, "missing_features", lambda: [] if has else list(kernel.FEATURES))
    ports = [{"PublishedPort": 80, "PublishMode": "host"}, {"PublishedPort": 81}]
    hints = [
        *kernel.network_hints("overlay", {"encrypted": ""}),
        *kernel.service_hints({"EndpointSpec": {"Ports": ports}}),
    ]
    assert [("ESP" in hint, "(81)" in hint) for hint in hints] == (
        [] if has else [(True, False), (False, True)]
    )
    assert kernel.network_hints("bridge", {"encrypted": ""}) == []
    assert kernel.network_hints("overlay", None) == []
    assert kernel.service_hints({"EndpointSpec": {"Ports": ports[:1]}}) == []
