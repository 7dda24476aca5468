"""Decide the order in which a play's hosts run its tasks.

``linear`` runs one task at a time on all hosts, and ``free`` lets each host proceed on its own.
``base`` contains what both need, and ``pipelining`` sends tasks before earlier ones have finished.
"""
