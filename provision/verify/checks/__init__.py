"""Check a running cluster.

``base`` defines what a check is. ``consul_api`` sends requests to Consul, ``workload`` runs a test
service, and the other modules contain the checks.
"""
