"""Give checks what the cluster's settings say about its nodes."""

from dataclasses import replace
from functools import partial

from provision import hostport
from provision.access.view import ClusterView
from provision.cluster.cluster import Cluster
from provision.cluster.node_variables import declared_variables
from provision.located import plain_yaml


def with_settings(view: ClusterView, cluster: Cluster) -> ClusterView:
    """Return a view that knows the variables of the nodes, and the cluster's registry."""
    view = replace(view, variables=partial(declared_variables, cluster))
    path = cluster.store.secrets.with_name("registry.yml")
    if not path.exists():
        return view
    settings = plain_yaml(path.read_text(encoding="utf-8"), str(path))
    host, port = settings.get("registry_host"), settings.get("registry_port")
    return replace(view, registry=hostport.join(host, port)) if host and port else view
