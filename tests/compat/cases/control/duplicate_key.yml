# If a mapping contains a key twice, the last value is used.
- hosts: web1
  gather_facts: false
  vars:
    a: first
    a: last
  tasks:
    - copy: {content: "{{ a }}", dest: "{{ work }}/a"}
      when: false
      when: true
