"""The program that runs on nodes: standard library only, Python 3.7 or newer.

The controller imports this package too, for the declarations of modules (``spec``) and the
message format (``protocol``). Nothing here imports controller code.
"""
