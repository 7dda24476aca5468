"""Check a running cluster.

``base`` defines what a check is. ``consul_api`` and ``engine_api`` send requests, ``workload`` runs
a test service, and the other modules contain the checks.
"""
