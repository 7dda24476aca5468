# A task fails if its `ignore_errors` is not a boolean.
- hosts: web1
  gather_facts: false
  tasks:
    - debug: {msg: hello}
      ignore_errors: maybe
    - copy: {dest: "{{ work }}/reached", content: "yes"}
