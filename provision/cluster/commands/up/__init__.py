"""`provision up` and `provision plan`: create the machines, and install Docker and Consul.

``command`` calls ``declare``, ``observe`` and ``decide``, and then checks the ``requirements``.
``plan`` lists what happens, in order, and ``steps`` does it.
"""
