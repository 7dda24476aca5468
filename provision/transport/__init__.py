"""Connect to hosts, and run sessions with the agent on them.

``pool`` keeps one session per ``target`` and opens it over the system's ssh (``openssh``,
``multiplexing``), Paramiko (``route``, ``ssh``) or a ``local`` process. ``startup`` sends the
``payload`` and starts the agent, and ``agent_session`` exchanges requests and replies with it.
``dask`` holds the same sessions on the workers of a Dask cluster.
"""
