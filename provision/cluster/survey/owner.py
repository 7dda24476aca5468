"""Judge which cluster a node belongs to.

Each node has a mark with its cluster's identity. Nodes of earlier releases have none, and are
recognized by the authority that issued their Engine's certificate.
"""

import dataclasses
import json
import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

lazy from cryptography import x509

from provision.cluster import journal
from provision.cluster.cluster import Cluster
from provision.cluster.model.changes import Change
from provision.cluster.survey.model import NodeSurvey, Survey
from provision.errors import MachineError, UsageError
from provision.machines.driver import ClusterSpec
from provision.machines.state import check_types
from provision.machines.store import REGAIN_HINT, ClusterStore
from provision.terminal import clean
lazy from provision.cluster.credentials.certificates import Pair
lazy from provision.cluster.credentials.docker_tls import TlsFiles

PARTS = ("swarm", "consul")

OWN, FOUND = "own", "found"
"""The cluster has formed a part itself, or the part was there before or may have been."""

# The name is cut off after 64 characters.
_AUTHORITY = re.compile(r"provision ([a-z0-9-]{1,40}) certificate a\w*")


@dataclass(frozen=True, slots=True)
class Mark:
    """The record of a node's cluster, which is stored on the node.

    Parameters:
        identity: the cluster's ID; "" for a node of an earlier release.
        home: the workspace that manages the cluster, as ``user@host:folder``.
        taken_over: see ``ClusterStore.taken_over``. The home with the highest value is the current.
        is_created: whether the cluster has created the machine, unlike an adopted server.
        parts: ``OWN`` or ``FOUND`` for each of the ``PARTS`` that `bootstrap` has begun to form.
        is_rehearsal: whether the cluster is a rehearsal, whose plain machines have marks too.
    """

    cluster: str
    identity: str = ""
    home: str = ""
    taken_over: int = 0
    is_created: bool = False
    parts: Mapping[str, str] = field(default_factory=dict)
    is_rehearsal: bool = False

    def dump(self) -> str:
        return json.dumps(dataclasses.asdict(self), indent=2) + "\n"

    @classmethod
    def load(cls, text: object) -> Mark | None:
        """Return the mark in a text, or None if it has none. Unknown fields are ignored."""
        names = {entry.name for entry in dataclasses.fields(cls)}
        try:
            document = json.loads(str(text))
            mark = cls(**{name: value for name, value in document.items() if name in names})
            check_types(mark, cls, "the mark")
            ClusterStore.check_name(mark.cluster)  # Hints put the name into commands.
        except ValueError, TypeError, AttributeError, RecursionError, UsageError:
            return None
        return mark


class ReplacedHome(UsageError):
    """Another workspace has taken the cluster over."""

    @classmethod
    def by(cls, mark: Mark) -> ReplacedHome:
        """Return the error for the home that a mark names."""
        return cls(
            f"cluster '{mark.cluster}' was taken over by {_line(mark.home)}, so this workspace "
            "no longer manages it; nothing was changed",
            hint="manage it there; to take it back, run `provision cluster export FILE` there and "
            "`provision cluster import --take-over FILE` here, or `provision cluster reclaim` if "
            "that workspace is lost",
        )


def request(cluster: Cluster, node: str) -> dict[str, Any]:
    """Return the settings that a node needs to read this part of the survey."""
    return {}


def refuse(cluster: Cluster, survey: Survey) -> None:
    """Raise UsageError unless this workspace may change all nodes that answered."""
    if cluster.store.imported.exists():  # It can only plan, because its lock refuses changes.
        return
    refuse_lost_secrets(cluster)
    refuse_replaced_home(cluster, survey)
    refuse_foreign_nodes(cluster, survey.nodes.values())


def changes(cluster: Cluster, survey: Survey) -> Iterable[Change]:
    """Return the lines that this part adds to the plan."""
    for node in survey.nodes.values():
        if node.is_new and (mark := mark_of(node)) and not is_own(cluster, node):
            details = f"cluster '{mark.cluster}' has formed nothing on it, and loses access to it"
            yield Change("adopt", node.name, details)


def mark_of(node: NodeSurvey) -> Mark | None:
    """Return a node's mark, or None if no cluster has a claim on the node.

    For a node of an earlier release, or one with a damaged mark, the certificate replaces the mark.
    """
    text = node.owner.get("mark")
    if text == "":  # The node was released, but may still need its certificate.
        return None
    if mark := Mark.load(text):
        return mark
    if name := certified_cluster(node):
        newer = node.owner.get("newer")
        parts = {
            part: OWN if isinstance(newer, list) and part in newer else FOUND
            for part in PARTS
            if node.owner.get(part)
        }
        return Mark(name, parts=parts)
    return None


def certified_cluster(node: NodeSurvey) -> str:
    """Return the name of the cluster that issued the Engine's certificate, or ""."""
    if not node.owner.get("certificate"):
        return ""
    with suppress(ValueError, IndexError):
        issuer = x509.load_pem_x509_certificate(str(node.owner["certificate"]).encode()).issuer
        name = issuer.get_attributes_for_oid(x509.NameOID.COMMON_NAME)[0].value
        if match := _AUTHORITY.fullmatch(str(name)):
            return match[1]
    return ""


def is_own(cluster: Cluster, node: NodeSurvey) -> bool:
    """Return whether a node has this cluster's ID, or its name and a certificate that it issued."""
    mark = mark_of(node)
    if mark is None or mark.cluster != cluster.name:
        return False
    if mark.identity and mark.identity == cluster.store.read_identity():
        return True

    files = TlsFiles.of(cluster.store)
    authority = files.certificate(files.authority)
    certificate = Pair(str(node.owner.get("certificate")), "")
    return authority is not None and certificate.issued_by(authority)


def refuse_lost_secrets(cluster: Cluster) -> None:
    """Refuse to create new secrets for machines that exist. No node has to answer for this.

    Raises:
        UsageError: the secrets are lost, or `cluster reclaim` has not finished replacing them.
    """
    store = cluster.store
    if journal.RECLAIM.exists(store):
        raise UsageError(
            f"cluster '{cluster.name}' is only partly reclaimed; nothing was changed",
            hint="run `provision cluster reclaim` to continue",
        )
    if store.secrets.exists():
        return
    if store.state_file.exists():
        names = list(cluster.endpoints)
    else:
        # Unlike ``cluster.spec``, this creates no files.
        spec = ClusterSpec(cluster.name, store.directory, "", store.private_key, identity="unknown")
        names = []
        with suppress(MachineError):  # Creating the machines reports a driver that does not work.
            names = [machine.name for machine in cluster.driver.machines(spec)]
    if names:
        raise UsageError(
            f"the machines of cluster '{cluster.name}' exist ({', '.join(names)}), but its secrets "
            f"in {store.directory} are lost; nothing was changed",
            hint=f"restore that folder from a backup, or {REGAIN_HINT}",
        )


def refuse_replaced_home(cluster: Cluster, survey: Survey) -> None:
    """Raise ReplacedHome if a node knows a later home of the cluster."""
    taken_over = cluster.store.taken_over()
    for node in survey.nodes.values():
        mark = mark_of(node)
        if mark and mark.taken_over > taken_over and is_own(cluster, node):
            raise ReplacedHome.by(mark)


def refuse_foreign_nodes(cluster: Cluster, nodes: Iterable[NodeSurvey]) -> None:
    """Raise UsageError if a node belongs to another cluster."""
    servers = [node.name for node in cluster.declaration.servers]
    foreign = [
        (node, mark)
        for node in nodes
        if (mark := mark_of(node))
        and not is_own(cluster, node)
        and not _is_spare(node, mark, is_server=node.name in servers)
    ]
    if not foreign:
        return
    first, mark = foreign[0]
    names = [node.name for node, other in foreign if other.cluster == mark.cluster]
    subject = f"{', '.join(names)} {'belongs' if len(names) == 1 else 'belong'}"
    home = f"is managed from {_line(mark.home)}" if mark.home else "an earlier release has set up"
    option = "" if mark.cluster == cluster.name else f"--cluster {mark.cluster} "
    hint = (
        f"run `provision {option}cluster export FILE` in that cluster's workspace and `provision "
        f"{option}cluster import FILE` here to use it, with --take-over to manage it from here; if "
        f"its state is lost, run `provision {option}cluster reclaim` with its servers"
    )
    if not option and not cluster.store.secrets.exists():
        owner = f"cluster '{mark.cluster}', which {home}, and this workspace lacks its secrets"
    else:
        owner = f"{'cluster' if option else 'another cluster'} '{mark.cluster}', which {home}"
    if option and first.name in servers and not first.is_new:
        hint += f"; `provision machine rm -f {first.name}` only forgets the server here"
    raise UsageError(f"{subject} to {owner}; nothing was changed", hint=hint)


def _is_spare(node: NodeSurvey, mark: Mark, *, is_server: bool) -> bool:
    """Return whether a node of another cluster may be adopted, because nothing was formed on it.

    Users create machines with one cluster to try servers with another. And `down` of an earlier
    release left its certificates on servers.
    """
    if mark.parts or node.owner.get("consul"):
        return False
    if not mark.identity:
        return node.owner.get("mark") is None
    return mark.is_created and is_server


def _line(text: str) -> str:
    return " ".join(clean(text[:300]).split())
