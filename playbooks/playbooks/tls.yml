---
- name: Run tls.yml
  ansible.builtin.import_playbook: ../tls.yml
