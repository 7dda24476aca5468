---
- name: Run swarm.yml
  ansible.builtin.import_playbook: ../swarm.yml
