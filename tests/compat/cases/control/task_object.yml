# Conditions see the task's result as `_task`, without `register`.
- hosts: web1
  gather_facts: false
  tasks:
    - command: echo bad
      failed_when: (_task.result.stdout | default('')) == 'bad'
      ignore_errors: true
    - command: echo same
      changed_when: is_different
      failed_when: _task.result is changed
      vars:
        is_different: "{{ _task.result.stdout != 'same' }}"
    - copy: {dest: "{{ work }}/{{ item }}", content: ""}
      loop: [a, b, c, d]
      when: _task.result | default({}) is not changed
