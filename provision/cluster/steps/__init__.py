"""What all steps have in common: ``Step``, the ``Operation`` that it runs on, and the ``Caller``.

Steps run the shipped playbooks through ``playbooks``. Those of one subject are in its folder.
"""
