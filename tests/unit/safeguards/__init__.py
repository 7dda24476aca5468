"""Test the commands that delete, overwrite, restore or lock, on simulated nodes.

``lab`` runs command lines, ``machines`` keeps real files, and ``swarm`` places tasks. The tests
assert which data exists and what ran with it, so they do not depend on how a command is written.
"""
