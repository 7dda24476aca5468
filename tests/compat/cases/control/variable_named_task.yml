# A loop variable that is named `_task` keeps its value.
- hosts: web1
  gather_facts: false
  tasks:
    - copy: {dest: "{{ work }}/{{ _task.name }}", content: "{{ q('varnames', '^_task') }}"}
      loop: [{name: a, enabled: true}, {name: b, enabled: false}]
      loop_control: {loop_var: _task}
      when: _task.enabled
      changed_when: _task.name == 'b'
