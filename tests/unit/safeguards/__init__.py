"""Test the commands that delete, overwrite, restore or lock, on simulated nodes.

``lab`` runs command lines, whose requests ``replacements`` sends to ``agents``, ``engine`` and
``driver``. ``machines`` and ``containers`` keep real files, and ``swarm`` places tasks. The tests
assert which data exists and what ran with it, so they do not depend on how a command is written.
"""
