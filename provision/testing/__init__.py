"""Test a playbook, a role or a Molecule scenario on nodes, for `provision test`.

``checkout`` and ``discovery`` find what a test needs, and ``stages`` or ``molecule`` run it.
``verdict`` counts its checks, and ``tools`` describes what the caller provides.
"""
