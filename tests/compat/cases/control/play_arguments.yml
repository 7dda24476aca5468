# `validate_argspec` checks a play's variables on each host, whatever the tags select.
# run: -e number=80 --tags files
# run: -e number=eighty
# run: -e number=80 --list-tasks
- name: Deploy
  hosts: web
  gather_facts: false
  validate_argspec: true
  tasks:
    - copy: {dest: "{{ work }}/{{ number }}", content: ""}
      run_once: true
      tags: files
- hosts: web
  gather_facts: false
  validate_argspec: "{{ specification }}"
  vars:
    specification: colors
    color: "{{ 'red' if inventory_hostname == 'web1' else 'blue' }}"
  tasks:
    - copy: {dest: "{{ work }}/{{ color }}", content: ""}
      tags: files
