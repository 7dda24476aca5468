"""Run workloads on the swarm.

``stacks`` deploys Compose files, and ``examples`` provides two such files with their images.
``project`` finds a user's files, ``builds`` builds their images, and ``versions`` tags each build.
``docker_client`` runs Docker's own client for everything else.
"""
