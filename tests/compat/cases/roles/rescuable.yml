# With `rescuable`, a role's missing file fails the task. Without it, the run ends.
- hosts: web1
  gather_facts: false
  tasks:
    - block:
        - include_role: {name: small, tasks_from: missing, rescuable: true}
      rescue:
        - copy: {dest: "{{ work }}/rescued", content: ""}
    - block:
        - include_role: {name: missing, rescuable: false}
      rescue:
        - copy: {dest: "{{ work }}/not_reached", content: ""}
