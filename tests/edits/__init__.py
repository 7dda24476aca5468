"""Generate sequences of edits to a stack, deploy each, and check what every deployment promises.

The same sequences run on simulated machines and on real nodes.
"""
