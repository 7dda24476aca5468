"""Rehearse a playbook on machines that take the places of an inventory's servers.

``request`` builds the trial, ``stages`` plays it, and ``since`` measures an edit with ``changes``.
``provision.cluster.rehearsal`` sets up the machines and the guard, because `up` needs both.
"""
