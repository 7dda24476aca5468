"""Playbooks as typed objects.

This package reads playbooks, task files, and roles, checks them, and resolves everything that is
known before a host is contacted. ``loader`` has the functions that other packages call, and
``model`` has the objects that they return. The package ``runner`` runs the playbooks.
"""

from provision.playbook.catalog import Catalog
from provision.playbook.loader import LoadedRole, TaskList, load_playbook, load_role, load_tasks

__all__ = ["Catalog", "LoadedRole", "TaskList", "load_playbook", "load_role", "load_tasks"]
