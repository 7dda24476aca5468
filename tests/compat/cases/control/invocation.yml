# Registered results of a loop do not contain the arguments of the items.
- hosts: web1
  gather_facts: false
  tasks:
    - command: "true"
      loop: [1]
      register: r
    - copy:
        content: "{{ ['invocation'] | intersect(r.results.0.keys()) }}"
        dest: "{{ work }}/out"
