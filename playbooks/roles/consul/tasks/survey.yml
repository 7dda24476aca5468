---
- name: Look for an existing Consul
  ansible.builtin.import_tasks: existing.yml

- name: Read the status of the node
  ansible.builtin.import_tasks: status.yml

- name: Choose the security stages
  ansible.builtin.import_tasks: choose_stages.yml

- name: Check the preconditions
  ansible.builtin.import_tasks: preconditions.yml
  any_errors_fatal: true
