"""Rehearse a playbook on machines that take the places of an inventory's servers.

``request`` builds the trial, ``stages`` plays it, and its ``observer`` checks the ``health`` of the
machines. ``since`` measures an edit with ``builds`` and ``changes``, and ``secrecy`` decides what
its report shows. ``cluster.rehearsal`` has the machines' set-up and the guard, which `up` needs.
"""
