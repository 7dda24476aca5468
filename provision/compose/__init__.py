"""Translate compose files of version 3 into the services, networks, secrets and configs of a stack.

``document`` reads and merges the files, ``service`` and ``container`` translate them into what the
Engine's API expects, and ``stack`` puts the result together. Before a deployment, ``conflicts`` and
``swarm_rules`` find what a swarm would refuse, and ``review`` what would do harm. Nothing here
talks to an Engine.

Source: https://docs.docker.com/reference/compose-file/ and
https://docs.docker.com/engine/swarm/stack-deploy/
"""

from provision.compose.sources import Source
from provision.compose.stack import Stack, load_stack

__all__ = ["Source", "Stack", "load_stack"]
