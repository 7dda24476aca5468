"""Connect the command line to ``provision.testing``.

``inputs`` and ``scenario_options`` check the options of `provision test`.
``runners`` and ``commands`` let a test run playbooks, `provision up` and `provision verify`.
"""
