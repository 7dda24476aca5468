---
- name: Run consul.yml
  ansible.builtin.import_playbook: ../consul.yml
