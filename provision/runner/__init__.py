"""Run playbooks on the hosts of an inventory. ``run.run`` is the entry point.

``play`` holds the state of a play, and ``strategies`` decides which host runs which task next.
``task`` runs one task on one host, using ``actions`` for work on the controller and ``foreign`` for
modules that are not part of provision.

This file imports nothing, so that ``connections.preconnect`` can run before the other modules are
imported.
"""
