# A false condition excuses an undefined variable in a loop, but no other error.
- hosts: web1
  gather_facts: false
  tasks:
    - debug: {}
      loop: "{{ nothing }}"
      when: false
    - debug: {}
      loop: "{{ query('file', 'missing') }}"
      when: false
