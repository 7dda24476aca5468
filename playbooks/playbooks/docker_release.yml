---
- name: Run docker_release.yml
  ansible.builtin.import_playbook: ../docker_release.yml
