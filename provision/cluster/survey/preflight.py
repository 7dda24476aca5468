"""Warn about features that the kernels of a cluster's nodes lack."""

import json
from collections import defaultdict
from collections.abc import Mapping, Sequence
from pathlib import Path

from provision import grouping
from provision.access.view import ClusterView, NoAnswer
from provision.agent.system import kernel
from provision.cluster.cluster import Cluster
from provision.machines.driver import Progress
from provision.machines.host import Diagnosis, kernel_features
from provision.machines.store import ClusterStore
from provision.notices import Notice
from provision.transport.pool import SessionPool

Lacking = Mapping[tuple[kernel.Feature, ...], Sequence[str]]
"""Maps each set of missing kernel features to the names of the nodes that lack them."""


def lacking_features(view: ClusterView, *, elsewhere: bool = False) -> Lacking:
    """Return the features that the nodes' kernels lack.

    Parameters:
        elsewhere: leave out nodes that share this machine's kernel.

    Raises:
        NoAnswer: a node does not answer.
    """
    own_survey = kernel.survey()
    surveys, findings = view.ask_each(
        view.nodes,
        lambda n: kernel.Survey(*view.call(n, kernel.survey, action="examine its kernel")),
    )
    if findings:
        raise NoAnswer(findings[0])
    nodes: dict[tuple[kernel.Feature, ...], list[str]] = defaultdict(list)
    for node in view.nodes:
        lacking = set(surveys[node].lacking)
        if surveys[node].boot == own_survey.boot != "":
            # The node is a container on this machine, where all modules of the kernel are visible.
            lacking = set() if elsewhere else lacking & set(own_survey.lacking)
        if lacking:
            features = tuple(feature for feature in kernel.FEATURES if feature.name in lacking)
            nodes[features].append(node.name)
    return nodes


def warn(store: ClusterStore, view: ClusterView, progress: Progress) -> None:
    """Warn about missing features, once per cluster and again after a change."""
    try:
        lacking = lacking_features(view)
    except NoAnswer:
        return  # The next step reports the node.
    lines = []
    for features, nodes in lacking.items():
        affected = "the nodes" if len(nodes) == len(view.nodes) else grouping.names(nodes)
        lines.append(
            f"the kernel of {affected} does not support {kernel.unsupported(features)}; "
            "run `provision doctor` for alternatives"
        )
    file = _warnings_file(store)
    if lines == (json.loads(file.read_text(encoding="utf-8")) if file.exists() else []):
        return
    for line in lines:
        progress("", Notice.warning(line))
    store.write_file(file, json.dumps(lines))


def checks(workspace: Path, name: str) -> list[Diagnosis]:
    """Return the checks of `provision doctor` for nodes that do not share this machine's kernel."""
    if name not in ClusterStore.names(workspace):
        return []
    cluster = Cluster.open(workspace, name)
    try:
        with SessionPool() as sessions:
            lacking = lacking_features(cluster.view(sessions), elsewhere=True)
    except NoAnswer as error:
        return [Diagnosis(f"nodes of cluster {name}", "warn", str(error), "run `provision status`")]
    return [
        kernel_features(f"kernel of {', '.join(nodes)}", features)
        for features, nodes in lacking.items()
    ]


def _warnings_file(store: ClusterStore) -> Path:
    """Return the file that records the warnings that were last shown."""
    return store.directory / "kernel.json"
