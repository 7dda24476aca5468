"""Check a running cluster.

``base`` defines what a check is. ``consul_api`` sends requests to Consul, ``workload`` runs a test
service, and the other modules contain the checks. To add one, write a function with the decorator
``@check`` in the file of its subject. `verify` runs it once a function ``cluster_checks`` in
``../suite/`` returns it, by name or through the file's ``CHECKS``. A check of a single node is a
plain test in that folder.
"""
