"""Run foreign modules on nodes: those from Ansible, collections and ``library`` folders."""
