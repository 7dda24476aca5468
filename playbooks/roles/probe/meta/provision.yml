---
# With this file, provision's commands run a project's copy in roles/probe instead of their own.
# The number changes when a release needs other variables or results of the role.
role: probe
interface: 1
