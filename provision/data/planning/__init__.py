"""Pure functions from a snapshot to steps. They raise UsageError before anything has changed.

``backup``, ``restore`` and ``move`` each plan one kind of command. For the last two, ``placement``
groups the services that share data and chooses their node, and ``restarts`` stops and starts them.
Which backups expire is decided in ``inventory/retention.py``.
"""
