---
- name: Run docker.yml
  ansible.builtin.import_playbook: ../docker.yml
