---
- name: Run consul_upgrade.yml
  ansible.builtin.import_playbook: ../consul_upgrade.yml
