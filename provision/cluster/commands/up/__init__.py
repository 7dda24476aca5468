"""`provision up` and `provision plan`: create the machines, and install Docker and Consul.

``command`` runs ``observe``, ``plan`` and the executor. ``plan`` lists what happens, in order, and
``steps`` does it.
"""
