---
- name: Run cluster-store.yml
  ansible.builtin.import_playbook: ../cluster-store.yml
