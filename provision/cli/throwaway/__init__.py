"""The parts of `provision test`.

``inputs`` finds what to test and declares the cluster, and ``stages`` runs the test.
``process`` runs the stages in a child process, so that they have ended for certain
before the cluster is removed.
"""
