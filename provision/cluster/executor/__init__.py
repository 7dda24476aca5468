"""Lock the cluster, ask for consent, finish interrupted work, and run the steps of a command.

Every change of a cluster goes through ``execution.execute``. Its rules follow from the steps.
"""
