"""The program that runs on nodes: standard library only, Python 3.7 or newer.

The files here are the protocol and the runtime of tasks. ``modules`` has what playbooks call, and
``cluster`` what cluster commands call; the other folders have the modules' helpers, by subject.
The controller imports this package too, for the declarations of modules (``spec``) and the
message format (``protocol``). Nothing here imports controller code.
"""
