---
- name: Run hostname.yml
  ansible.builtin.import_playbook: ../hostname.yml
