# The result of `copy` contains `path` only if the file existed before.
- hosts: web1
  gather_facts: false
  tasks:
    - copy: {content: "text", dest: "{{ work }}/file"}
      register: made
    - copy: {content: "text", dest: "{{ work }}/file"}
      register: kept
    - copy:
        content: "{{ made.path | default('none') | basename }} {{ kept.path | default('none') | basename }}"
        dest: "{{ work }}/out"
