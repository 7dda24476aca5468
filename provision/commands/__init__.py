"""`play`, `verify` and `up` as users run them: functions of a request and an ``Invocation``.

They apply the user's project, such as ansible.cfg, provision.yaml and the vault, and show their
progress. ``worker`` runs such a function in another process.
"""
