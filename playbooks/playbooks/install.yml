---
- name: Run install.yml
  ansible.builtin.import_playbook: ../install.yml
