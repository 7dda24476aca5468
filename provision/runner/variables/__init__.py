"""Provide the variables that tasks see.

``layers`` puts their sources in order of precedence. ``reserved`` lists the names that nodes must
not set, and the other modules provide variables.
"""
