# A role's path may lead through the folder roles, which does not exist.
# ansible: installed
---
- hosts: web1
  gather_facts: false
  roles: [{role: ../greet/tasks/.., word: relative}]
  tasks:
    - include_role: {name: "{{ playbook_dir }}/greet/tasks/../tasks/.."}
      vars: {word: absolute}
