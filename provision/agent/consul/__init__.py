"""Shared parts of the consul_* modules.

``api`` sends the requests. ``agent`` registers services and checks, and ``objects`` and ``grants``
manage ACLs.
"""
