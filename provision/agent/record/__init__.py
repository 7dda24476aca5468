"""Read the state of a rehearsal's machine: its files, its system, its workloads and their health.

``provision.rehearsal`` calls these functions through ``ClusterView.call``. They change nothing.
"""
