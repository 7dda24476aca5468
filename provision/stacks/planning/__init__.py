"""Decide what a command does to a stack, from a snapshot and a request, without any I/O.

``deployment``, ``rollback`` and ``removal`` have one planner per command, and ``rollout`` orders
the steps that they share. The other modules each decide one subject, and add their steps and notes
to the ``plan``.
"""
