---
- name: Run consul_tokens.yml
  ansible.builtin.import_playbook: ../consul_tokens.yml
