# A host fails after it has notified a handler.
# differs: `max_fail_percentage` ends the play at once, and without handlers, also with `force_handlers`; Ansible then does not count a failed host that has notified a handler
# exit: 2
# says: failed=1
- hosts: all
  gather_facts: false
  force_handlers: true
  max_fail_percentage: 30
  tasks:
    - command: "true"
      notify: restart
    - fail:
      when: inventory_hostname == 'web2'
    - shell: echo after >> {{ work }}/{{ inventory_hostname }}
  handlers:
    - name: restart
      shell: echo handler >> {{ work }}/{{ inventory_hostname }}
