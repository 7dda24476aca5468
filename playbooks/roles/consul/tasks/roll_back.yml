---
# Agents that have not restarted yet get their files back too. Otherwise they would fail at their next start.
- name: Restore the files with which Consul last ran
  ansible.builtin.command:
    argv: "{{ consul_node_command }}"
    stdin: "{{ consul_node_input | to_json }}"
  vars:
    consul_call: service.roll_back
    consul_arguments: {has_failed: "{{ inventory_hostname in consul_failed_hosts }}"}
  register: consul_rollback
  changed_when: (consul_rollback.stdout | from_json).changed | default(false)

- name: Report the failure
  ansible.builtin.fail:
    msg: >-
      {{ 'Consul does not start, or finds no leader. ' ~ (consul_outcome.problem or consul_outcome.report)
         if inventory_hostname in consul_failed_hosts
         else 'Stopped, because Consul fails on ' ~ consul_failed_hosts | join(', ') ~ '. ' ~ consul_outcome.problem }}
  vars:
    consul_outcome: "{{ consul_rollback.stdout | from_json }}"
