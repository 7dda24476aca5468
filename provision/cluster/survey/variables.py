"""The variables that the parts of the survey compare with what they find."""

from provision.cluster.node_variables import declared_variables

__all__ = ["declared_variables"]
