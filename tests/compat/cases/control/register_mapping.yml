# `register` can be a mapping from variables to expressions, which use `_task` and each other.
- hosts: web
  gather_facts: false
  tasks:
    - command: echo {{ inventory_hostname }}
      changed_when: length > 10
      register:
        length: word | length
        word: _task.result.stdout
        whole: _task.result
        constant: 5
    - command: echo {{ item }}
      loop: [a, b, c, d]
      when: so_far | default(0) != 1
      failed_when: _task.result.stdout == 'x'
      loop_control:
        break_when: _task.loop_result.results | length == 3
      register:
        so_far: _task.loop_result.results | length
        last: _task.result.stdout
        last_item: item
        outputs: _task.polymorphic_result.results | map(attribute='stdout', default='-')
    - command: echo never
      when: false
      register:
        skipped: _task.result is skipped
    - command: echo {% raw %}{{ 1 + 1 }}{% endraw %}
      run_once: true
      until: tries == 2
      retries: 3
      delay: 0
      register:
        tries: _task.result.attempts
        text: _task.result.stdout
    - set_fact: {color: blue}
      register:
        loud: color | upper
    - debug: {msg: good}
      ignore_errors: true
      register:
        broken: _task.result.nothing.more
        intact: _task.result.msg
    - copy:
        dest: "{{ work }}/{{ inventory_hostname }}"
        content: |
          {{ length }} {{ word }} {{ whole.changed }} {{ constant + 1 }}
          {{ so_far }} {{ last }} {{ last_item }} {{ outputs }} {{ skipped }}
          {{ tries }} {{ text }} {{ loud }} {{ broken is defined }} {{ intact }}
