# The key `module` of `action` can contain arguments. They replace those beside it, but not those in its `args`.
- hosts: web1
  gather_facts: false
  tasks:
    - action:
        module: copy content=inline mode=0600
        dest: "{{ work }}/copied"
        content: beside
        args: {mode: "0640"}
    - local_action:
        module: shell echo one two > echoed
        chdir: "{{ work }}"
