"""Run one task on one host.

``executor`` is the entry point. It uses the other modules to evaluate the task's conditions and
loops, render its arguments, and select the host to which it is delegated.
"""
