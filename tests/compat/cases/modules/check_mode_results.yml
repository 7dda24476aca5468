# Tasks that check mode skips return no values, except for command and shell.
---
- hosts: web1
  gather_facts: false
  tasks:
    - check_mode: true
      block:
        - {tempfile: {state: directory}, register: r_tempfile}
        - {uri: {url: "http://127.0.0.1:1"}, register: r_uri}
        - {wait_for: {timeout: 1}, register: r_wait_for}
        - {raw: "true", register: r_raw}
        - {script: /bin/true, register: r_script}
        - {command: "true", register: r_command}
        - {shell: "true", register: r_shell}
        - {fetch: {src: /etc/hostname, dest: "{{ work }}/fetched"}, register: r_fetch}
    - copy:
        dest: "{{ work }}/{{ item }}"
        content: "{{ lookup('vars', 'r_' ~ item) | reject('in', ['failed', 'ansible_facts', 'warnings']) | sort | join(' ') }}"
      loop: [tempfile, uri, wait_for, raw, script, command, shell, fetch]
