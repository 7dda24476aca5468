"""Find the files that override the settings on which a node's Consul depends."""

import re
import shlex
from collections.abc import Iterator

from provision.access import repairs
from provision.access.repairs import READ_LOGS, Repair
from provision.access.view import ClusterView, Finding, Node
from provision.agent.cluster import vitals
from provision.verify.checks.base import check

ROLE_FILES = ("consul.hcl", "join.hcl", "00-provision-token.hcl")
"""The files of /etc/consul.d that `bootstrap` writes again."""

_IDENTITY = {"datacenter", "node_name", "server"}
"""With another value for one of these, an agent is not the member that the inventory declares."""


def set_aside(node: Node, name: str) -> Repair | None:
    """Return the command that starts Consul without a file; None if the role owns the file."""
    if name in ROLE_FILES or not re.fullmatch(r"\w[\w.-]*", name, re.ASCII):
        return None
    path = shlex.quote(f"{vitals.CONSUL_SETTINGS}/{name}")
    script = (
        f"mv --backup=t {path} {path}.rejected && systemctl reset-failed consul && "
        "systemctl restart --no-block consul"
    )
    return repairs.script_on_nodes(node.name, script, to="restart Consul without that file")


@check("consul.settings", "no file overrides the cluster's settings of Consul", repair=READ_LOGS)
def settings(view: ClusterView) -> Iterator[Finding]:
    """Explain why agents fail other checks. Callers pass only these, since an override may work."""

    def check_node(node: Node) -> Iterator[Finding]:
        files = view.call(node, vitals.consul_overrides, action="read Consul's configuration")
        for name, keys in files.items():
            if choice := set_aside(node, name):
                problem = f"overrides Consul's {', '.join(keys)} in {vitals.CONSUL_SETTINGS}/{name}"
                is_cause = not _IDENTITY.isdisjoint(keys)
                yield Finding(
                    node.name, problem, choices=(choice,), is_cause=is_cause, explains=("consul",)
                )

    answers, _ = view.ask_each(view.nodes, lambda node: list(check_node(node)))
    for findings in answers.values():
        yield from findings
