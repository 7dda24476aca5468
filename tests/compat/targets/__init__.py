"""Run ansible-core's integration targets with `provision play` instead of ansible-playbook.

The targets come from the source distribution of the newest ansible-core. They are licensed under
the GPL, and this project contains no part of them. ``tests.compat.integration_targets`` is the
command.
"""
