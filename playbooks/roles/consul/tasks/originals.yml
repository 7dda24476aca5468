---
# Such files belong to a Consul that has no data, for example a package's.
- name: Keep a copy of the files that the role replaces
  ansible.builtin.command:
    argv: "{{ consul_node_command }}"
    stdin: "{{ consul_node_input | to_json }}"
  vars:
    consul_call: service.keep_originals
    consul_arguments: {paths: "{{ consul_found.replaceable }}"}
  register: consul_kept
  changed_when: (consul_kept.stdout | from_json).changed | default(false)
  failed_when: (consul_kept.stdout | from_json).problem | length > 0
  when: consul_found.replaceable | length > 0
