# Beside a plugin, the values of other sources keep their order and types, and a script runs once.
# ansible: installed
- hosts: all
  gather_facts: false
  tasks:
    - copy:
        dest: "{{ work }}/{{ inventory_hostname }}"
        content: |
          {{ rules | list }} {{ ports }} {{ born | type_debug }} {{ tier }}
          {{ made | list }} {{ made[1] | type_debug }} {{ inventory_file | basename }}
          {{ groups }} {{ lookup('file', 'runs') }}
