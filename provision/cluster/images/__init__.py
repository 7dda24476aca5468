"""Create images and distribute them to nodes.

``pack`` and ``programs`` create images from files. ``source`` finds existing images, and ``push``
copies them to nodes. ``registry`` runs a registry in the cluster, and ``bake`` creates the images
from which container nodes start. ``names``, ``layers``, ``oci`` and ``node_client`` name, send and
build the images of deployments.
"""
