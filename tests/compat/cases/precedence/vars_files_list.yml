# A file in `vars_files` can be a list of mappings, of which later ones win.
- hosts: web1
  gather_facts: false
  vars_files: [list.yml]
  tasks:
    - copy: {content: "{{ port }} {{ label }}", dest: "{{ work }}/out"}
