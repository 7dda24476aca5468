---
- name: Run consul_file.yml
  ansible.builtin.import_playbook: ../consul_file.yml
