"""The parts of `provision test`.

``inputs`` checks the command line and finds the tests with ``node_tests``; ``stages`` runs them.
``runners`` plays the playbook with provision's runner or with ansible-playbook.
"""
