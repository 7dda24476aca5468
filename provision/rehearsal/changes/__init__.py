"""Measure what a change to a project does to machines, for `provision rehearse --since`.

``revision`` checks the starting point out, ``recording`` observes a build and its ``inputs``, and
``record`` reads the machines. ``measurement`` observes the last run, and lets ``attribution`` find
the edit's share of what ``comparison`` shows. These two are pure functions.
"""
