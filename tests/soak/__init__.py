"""Soak test: run a random sequence of operations on one cluster, which must not lose data.

Run ``python -m tests.soak --help``. docs/reference/reliability.md explains the test.
"""
