---
- name: Look for the SSH folder
  ansible.builtin.stat:
    path: "~{{ access_user }}/.ssh"
  register: access_folder
  when: access_keys | default([]) | length > 0

- name: Create the SSH folder
  ansible.builtin.file:
    path: "~{{ access_user }}/.ssh"
    state: directory
    mode: "0700"
    owner: "{{ access_user }}"
  when: not access_folder.stat.exists | default(true)

# All keys are in one block, so a key that is removed from access_keys is removed from the file.
- name: Write the SSH keys
  ansible.builtin.blockinfile:
    path: "~{{ access_user }}/.ssh/authorized_keys"
    marker: "# {mark} people granted access by provision"
    block: "{{ access_lines | join('\n') }}"
    state: "{{ 'present' if access_lines else 'absent' }}"
    create: true
    mode: "0600"
    owner: "{{ access_user }}"
  vars:
    access_lines: "{{ access_keys | map(attribute='key') | zip(access_keys | map(attribute='name')) | map('join', ' ') | list }}"
  when: access_keys is defined
