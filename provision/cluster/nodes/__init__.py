"""Create, list, resize, remove and upgrade the nodes of a cluster, and change their roles.

``creation`` asks the driver for the machines; the drivers are in ``provision.machines``.
``observe`` reads a ``snapshot``, from which ``planning`` derives ``steps`` and ``machine_steps``.
"""
