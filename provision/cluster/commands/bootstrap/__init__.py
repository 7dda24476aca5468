"""`provision bootstrap`: form the Consul cluster and the swarm on installed nodes.

``command`` runs ``observe``, ``plan`` and the executor. ``plan`` lists what happens, in order, and
says where nodes get the join tokens. ``steps`` and ``forming`` do it.
"""
