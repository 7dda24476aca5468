"""Check a running cluster.

``base`` defines what a check is, and ``registered`` says which commands run it. ``consul_api``
sends requests to Consul, ``workload`` runs a test service, and the other modules contain the
checks. To add one, write a function with the decorator ``@check`` in the file of its subject, and
add a line to ``registered``. A check of a single node is a plain test in ``../suite/``.
"""
