"""Check a running cluster.

``checks/`` contains the checks of the whole cluster. ``suite/`` turns them into pytest-testinfra
tests and adds checks of single nodes; ``run.py`` runs these tests, and ``project.py`` selects a
project's own. They reach the nodes through ``provision.access``.
"""
