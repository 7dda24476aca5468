"""Test the commands that delete, overwrite, restore or lock, on the nodes of tests/simulator.

The tests assert which data exists and what ran with it, so they do not depend on how a command is
written.
"""
