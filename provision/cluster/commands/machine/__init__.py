"""Manage single machines, with the commands of docker-machine.

``create``, ``lifecycle`` and ``view`` create, change and show machines. ``shell_env`` and
``transfer`` prepare the variables and command lines of other programs, such as ``docker`` and
``scp``.
"""
