"""Differential tests: generated inputs go to provision and to the reference, which must agree.

README.md explains how to run them and how to add one.
"""
