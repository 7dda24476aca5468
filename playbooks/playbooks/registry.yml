---
- name: Run registry.yml
  ansible.builtin.import_playbook: ../registry.yml
