# ansible.cfg chooses the files that an inventory's folder leaves out.
- hosts: localhost
  gather_facts: false
  tasks:
    - copy: {dest: "{{ work }}/hosts", content: "{{ groups.all }}"}
