# Quotes around texts and list entries in ansible.cfg are no part of them. A raw block can end in a brace.
- hosts: web1
  tasks:
    - template: {src: note.j2, dest: "{{ work }}/note"}
    - {fail: {}, tags: first}
    - {fail: {}, tags: second}
    - copy: dest={{ work }}/range content={% raw %}{{% endraw %}1...{{ 2 + 2 }}{% raw %}}{% endraw %}
