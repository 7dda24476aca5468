# Which variables the handlers of a role see, for every way to use the role twice.
- name: parameters
  hosts: web1
  gather_facts: false
  roles: [{role: app, instance: a}, {role: app, instance: b}]
- name: vars
  hosts: web1
  gather_facts: false
  roles: [{role: app, vars: {instance: a}}, {role: app, vars: {instance: b}}]
- name: dependency
  hosts: web1
  gather_facts: false
  roles: [outer]
- name: imports
  hosts: web1
  gather_facts: false
  tasks:
    - {import_role: {name: app}, vars: {instance: a}}
    - {import_role: {name: app}, vars: {instance: b}}
- name: includes
  hosts: web1
  gather_facts: false
  tasks:
    - {include_role: {name: app}, vars: {instance: a}}
    - {include_role: {name: app}, vars: {instance: b}}
- name: loop
  hosts: web1
  gather_facts: false
  tasks:
    - {include_role: {name: app}, loop: [a, b], vars: {instance: "{{ item }}"}}
- name: loop_var
  hosts: web1
  gather_facts: false
  tasks:
    - {include_role: {name: app}, loop: [a, b], loop_control: {loop_var: instance}}
- name: flushed
  hosts: web1
  gather_facts: false
  tasks:
    - {include_role: {name: app}, loop: [a, b], vars: {instance: "{{ item }}", flushes: true}}
- name: public
  hosts: web1
  gather_facts: false
  tasks:
    - {include_role: {name: app, public: true}, loop: [a, b], vars: {instance: "{{ item }}"}}
- name: apply
  hosts: web1
  gather_facts: false
  tasks:
    - {include_role: {name: app, apply: {vars: {instance: applied}}}}
- name: included_include
  hosts: web1
  gather_facts: false
  tasks:
    - {include_tasks: include.yml, loop: [a, b]}
- name: included_import
  hosts: web1
  gather_facts: false
  tasks:
    - {include_tasks: import.yml, loop: [a, b]}
- name: looped_dependency
  hosts: web1
  gather_facts: false
  tasks:
    - {include_role: {name: outer}, loop: [a, b], loop_control: {loop_var: given}}
- name: nested
  hosts: web1
  gather_facts: false
  tasks:
    - {include_role: {name: wrapper}, loop: [a, b], loop_control: {loop_var: given}}
