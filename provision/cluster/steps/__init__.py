"""What all steps have in common: ``Step``, the ``Operation`` that it runs on, and consent.

Steps run the shipped playbooks through ``playbooks``. Those of one subject are in its folder.
"""
