"""Use the workers of a Dask cluster for more hosts than one controller can connect to.

    runner -> DaskSessions -> WorkerLink -> Dask -> worker.Run -> SessionPool -> nodes

Each host belongs to one worker, which holds its SSH connections. Requests to a host and their
results keep their order. Playbooks, variables, templates and events stay on the controller.
"""
