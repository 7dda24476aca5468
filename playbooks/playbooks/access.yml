---
- name: Run access.yml
  ansible.builtin.import_playbook: ../access.yml
