---
# Delete the tokens of removed nodes and of replaced seeds. Nothing is deleted while a node is unreachable, because it
# may still use an old token.
- name: Find the leader
  ansible.builtin.import_tasks: leader.yml

# With --limit, the request goes to an agent that may have just restarted, and is not yet connected to the leader.
- name: List the tokens
  ansible.builtin.uri:
    url: http://127.0.0.1:8500/v1/acl/tokens
    headers: "{{ consul_headers }}"
    timeout: 10
  register: consul_token_list
  until: consul_token_list.status == 200
  retries: "{{ consul_wait | int }}"
  delay: 1
  run_once: true
  delegate_to: "{{ consul_leader_host }}"
  no_log: true

# Only a token leads to its policy, so the policy goes first.
- name: Delete the policies of removed agents
  ansible.builtin.uri:
    url: "http://127.0.0.1:8500/v1/acl/policy/{{ item.ID }}"
    method: DELETE
    headers: "{{ consul_headers }}"
  loop: >-
    {{ consul_token_list.json | selectattr('Description', 'match', 'provision: agent ') | map(attribute='Policies', default=[])
       | select | flatten | selectattr('Name', 'match', 'provision-agent-') | unique | list }}
  loop_control:
    label: "{{ item.Name }}"
  changed_when: true
  run_once: true
  delegate_to: "{{ consul_leader_host }}"
  no_log: true
  when:
    - consul_nodes | difference(ansible_play_hosts) | length == 0
    - item.Name[-16:] not in consul_nodes | map('hash', 'sha256') | map('regex_search', '^.{16}')

- name: Delete unused tokens
  ansible.builtin.uri:
    url: "http://127.0.0.1:8500/v1/acl/token/{{ item.AccessorID }}"
    method: DELETE
    headers: "{{ consul_headers }}"
  loop: "{{ consul_token_list.json | selectattr('Description', 'match', 'provision: ') | list }}"
  loop_control:
    label: "{{ item.Description }}"
  changed_when: true
  run_once: true
  delegate_to: "{{ consul_leader_host }}"
  no_log: true
  vars:
    consul_token_name: "{{ item.Description | regex_replace('^provision: (.*) [(]' ~ consul_seed_id ~ '[)]$', '\\1') }}"
  when:
    - consul_nodes | difference(ansible_play_hosts) | length == 0
    - consul_token_name not in consul_token_names
