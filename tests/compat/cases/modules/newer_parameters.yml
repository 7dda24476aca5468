# `encoding` of lineinfile and blockinfile, `armor` of slurp, and new values of stat.
- hosts: web1
  gather_facts: false
  vars:
    file: "{{ work }}/latin"
  tasks:
    - shell: printf 'caf\351\nth\351\n' > {{ file }}
    - lineinfile: {path: "{{ file }}", regexp: ^café, line: crème, encoding: latin-1}
      loop: [first, again]
      register: lines
    - blockinfile: {path: "{{ file }}", block: über, insertafter: crème, encoding: latin-1}
    - copy: {dest: "{{ work }}/plain", content: "grün\n"}
    - slurp: {src: "{{ work }}/plain", armor: false}
      register: plain
    - stat: {path: "{{ file }}", get_selinux_context: true}
      register: info
    - copy:
        dest: "{{ work }}/results"
        content: |
          {{ lines.results | map(attribute='changed') }} {{ plain.encoding }} {{ plain.content }}
          {{ info.stat.disk_usage_bytes == info.stat.blocks * 512 }}
          {{ info.stat.selinux_context | length >= 3 }}
