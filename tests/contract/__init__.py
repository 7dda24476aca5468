"""Check that a program which follows the last release's manual keeps working.

``last_release.txt`` is the record, and ``record`` compares it with today's provision. ``surface``
describes commands and Python names, and ``outputs`` describes what commands print.
"""
