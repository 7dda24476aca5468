"""One file or folder per command, named after it. Only they give steps to the executor.

A command with a folder starts in its ``command.py``. The steps that several commands share are in
the folders of their subjects, such as ``nodes`` and ``swarm``.
"""
