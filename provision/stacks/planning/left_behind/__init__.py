"""Find the files that the tasks of a stack may no longer see after a plan has run.

Those that a service still needs are a loss, which ``losses`` refuses. The final look fails for each
other such file that ``StackPlan.left_behind`` lacks, as docs/reference/data-rules.md explains.
"""

from provision.stacks.planning.left_behind.outcome import Outcome
from provision.stacks.planning.left_behind.unseen_files import name_unseen_files
from provision.stacks.planning.left_behind.unused_data import name_unused_data

__all__ = ["Outcome", "name_unseen_files", "name_unused_data"]
