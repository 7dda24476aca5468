---
- name: Run monitoring.yml
  ansible.builtin.import_playbook: ../monitoring.yml
