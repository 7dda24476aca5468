# A template keeps its last newline only if its result is text.
- hosts: web1
  gather_facts: false
  tasks:
    - template: {src: "{{ item }}", dest: "{{ work }}/{{ item | basename }}"}
      with_fileglob: "*.j2"
