# The templates in the result of `include_vars` are rendered.
- hosts: web1
  gather_facts: false
  tasks:
    - {include_vars: more.yml, register: result}
    - copy: {dest: "{{ work }}/out", content: "{{ result.ansible_facts.url }}"}
