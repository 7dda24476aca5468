"""Check a running cluster.

``base`` defines what a check is. ``consul_api`` sends requests to Consul, ``workload`` runs a test
service, and the other modules contain the checks. To add one, write a function with the decorator
``@check`` in the file of its subject, and list it in ``CHECKS`` at the end of that file.
"""
