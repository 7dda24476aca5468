---
- name: Run verify.yml
  ansible.builtin.import_playbook: ../verify.yml
