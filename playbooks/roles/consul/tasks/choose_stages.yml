---
# A running cluster gets TLS and ACLs in stages, so that all nodes can communicate throughout:
#   0  no TLS and no ACLs
#   1  servers accept TLS and plain connections; ACLs are enabled and allow everything
#   2  nodes connect to servers with TLS; agents have tokens
#   3  servers refuse plain connections; ACLs deny what no token allows
- name: Choose the final security stage
  ansible.builtin.set_fact:
    consul_stages: "{{ [3] if consul_secure | bool else [0] }}"

# An interrupted run repeats the stage that it had begun.
- name: Add the earlier stages for a running cluster
  ansible.builtin.set_fact:
    consul_stages: "{{ [1, 2, 3] | select('>=', consul_highest_stage | int) | list }}"
  vars:
    consul_highest_stage: "{{ consul_running | map(attribute='stage') | map('int') | max }}"
  when:
    - consul_secure | bool
    - consul_running | length > 0
    - not ansible_check_mode
