"""Measure what a change to a project does to machines, for `provision rehearse --since`.

``revision`` unpacks the starting point, ``record`` reads the machines, and ``evidence`` notes what
the tasks have touched. ``comparison`` turns two records into changes, and is a pure function.
"""
