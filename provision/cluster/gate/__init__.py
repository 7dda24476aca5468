"""Ask: the gate through which every change of a cluster goes.

``executor`` runs the steps of a command for a ``caller``, under the ``cluster_lock``. It consults
``other_project``, and ``unfinished`` for the work of interrupted commands.
"""
