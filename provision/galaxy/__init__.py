"""Provide the roles and collections that a project needs.

``checkout`` finds the role or collection around a path, and ``requirements`` reads a repository's
requirements. ``galaxy_cache`` installs what is missing.
"""
