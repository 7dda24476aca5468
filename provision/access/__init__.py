"""Access to the nodes of a cluster, for checks and operations.

``nodes`` defines the requests that ``agent_nodes`` sends over SSH, and ``view`` turns failures
into ``findings``. ``snapshot``, ``swarm`` and ``homes`` read the state of nodes and of the swarm.
``swarm_reader`` sends every request for the swarm's services, nodes and tasks, and ``shapes``
checks the answers.
"""
