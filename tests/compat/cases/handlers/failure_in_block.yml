# A handler that has failed in a block runs again only after another notification.
- hosts: web1
  gather_facts: false
  tasks:
    - block:
        - {command: "true", notify: [first, failing, last]}
        - meta: flush_handlers
      rescue:
        - shell: echo rescue >> {{ work }}/log
        - meta: flush_handlers
      always:
        - shell: echo always >> {{ work }}/log
  handlers:
    - {name: first, shell: "echo first >> {{ work }}/log"}
    - {name: failing, shell: "echo failing >> {{ work }}/log; false"}
    - {name: last, shell: "echo last >> {{ work }}/log"}
