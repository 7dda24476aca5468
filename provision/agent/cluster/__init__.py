"""What only cluster commands call on a node, through ``ClusterView.call``. Playbooks cannot.

``survey`` reads what a node has, and ``data*`` finds, packs and unpacks the data of services. Each
other file examines or repairs one thing on the node.
"""
