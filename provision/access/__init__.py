"""Access to the nodes of a cluster, for checks and operations.

``view`` defines nodes and the questions that can be put to them, and ``agent_nodes`` sends these
over SSH. ``swarm`` and ``consul_tokens`` add what is needed to talk to Docker and Consul.
"""
