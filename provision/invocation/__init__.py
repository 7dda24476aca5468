"""What a command knows apart from its request: who runs it, where, and with which passwords.

``invocation`` selects the cluster, and opens the output. ``ansible_cfg`` reads Ansible's settings.
``environment`` is the folder and the variables in which a request runs.
"""
