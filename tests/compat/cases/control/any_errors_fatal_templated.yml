# A template in a play's `any_errors_fatal` is evaluated. ansible-core 2.19 takes each one for true.
- hosts: all
  gather_facts: false
  any_errors_fatal: "{{ is_strict }}"
  vars: {is_strict: false}
  tasks:
    - fail:
      when: inventory_hostname == 'web2'
    - shell: echo lenient >> {{ work }}/{{ inventory_hostname }}
- hosts: all
  gather_facts: false
  any_errors_fatal: "{{ is_strict }}"
  vars: {is_strict: true}
  tasks:
    - fail:
      when: inventory_hostname == 'db1'
    - shell: echo strict >> {{ work }}/{{ inventory_hostname }}
