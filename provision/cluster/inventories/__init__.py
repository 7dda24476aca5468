"""The inventories from which users have adopted servers or created machines.

A cluster stores their paths and reads them again in each command, so that it never holds a copy of
a password. This package reads them, lays them under the cluster's own inventory, and finds the
passwords of servers.
"""
