"""Ask: the gate through which every change of a cluster goes.

``passage`` runs the steps of a command for a ``caller``. It consults ``other_project``, and
``unfinished`` for the work of interrupted commands.
"""
