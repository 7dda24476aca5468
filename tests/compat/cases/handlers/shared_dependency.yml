# A dependency of several roles runs once, but each of them defines its handlers again. The last
# definition decides a handler's turn and its variables.
- hosts: web1
  gather_facts: false
  roles: [first, second]
- hosts: web1
  gather_facts: false
  tasks:
    - import_role:
        name: first
    - import_role:
        name: second
- hosts: web1
  gather_facts: false
  roles: [shared, first]
- name: A handler that runs before its role does not count as a run of the role
  hosts: web1
  gather_facts: false
  pre_tasks:
    - command: "true"
      notify: reload
  roles: [first, second]
