"""Determine how to connect to a host, and as which user.

``resolver`` derives this from variables, keywords and options, and ``cache`` keeps the result. The
connections themselves are in ``provision.transport``.
"""
