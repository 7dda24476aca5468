# A template that puts out nothing gives an empty file, without its last newline.
- hosts: web1
  gather_facts: false
  tasks:
    - template:
        src: "{{ item }}.j2"
        dest: "{{ work }}/{{ item }}"
      loop: [condition, comment, empty_text, blank_line]
