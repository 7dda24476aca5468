"""Simulated nodes, on which command lines run within the test's process.

``lab`` runs command lines, whose requests ``replacements`` sends to ``agents``, ``engine`` and
``driver``. ``machines`` and ``containers`` keep real files, and ``swarm`` places tasks. Tests get a
simulated cluster from ``fixtures``.
"""
