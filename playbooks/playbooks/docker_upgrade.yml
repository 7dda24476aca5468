---
- name: Run docker_upgrade.yml
  ansible.builtin.import_playbook: ../docker_upgrade.yml
