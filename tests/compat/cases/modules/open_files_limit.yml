# The limit of open files applies only to the tasks that have the variable.
- hosts: all[0]
  gather_facts: false
  tasks:
    - shell: ulimit -n
      register: limited
      vars:
        ansible_python_module_rlimit_nofile: 200
    - shell: ulimit -n
      register: usual
    - assert:
        that: [limited.stdout == '200', usual.stdout != '200']
