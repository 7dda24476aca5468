"""Trials: create a cluster, play twice, verify, and remove the cluster.

``request`` and ``molecule.request`` build a trial's request, and ``trial`` runs it with ``stages``
or ``molecule.sequence``. ``verdict`` counts its checks.
"""
