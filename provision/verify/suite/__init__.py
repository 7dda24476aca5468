"""Report the checks as pytest-testinfra tests.

Each test file is one area of `provision verify`. The fixtures are in provision/verify/plugin.py.
"""
