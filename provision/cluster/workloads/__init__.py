"""Run workloads on the swarm.

``stacks`` deploys Compose files, and ``examples`` provides two such files with their images.
``docker_client`` runs Docker's own client for everything else.
"""
