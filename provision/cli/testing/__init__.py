"""The parts of `provision test`.

``inputs`` checks the command line and finds the tests, and ``stages`` runs the test.
``runners`` plays the playbook with provision's runner or with ansible-playbook.
"""
