---
- name: Read the leader's address
  ansible.builtin.uri:
    url: http://127.0.0.1:8500/v1/status/leader
    timeout: 10
  register: consul_leader_response
  failed_when: false
  check_mode: false

# An agent that was just restarted answers 403 until it has read its log or asked a server. A client remembers a
# restarted server's refusal for 30 seconds.
- name: Read the cluster's members
  ansible.builtin.uri:
    url: http://127.0.0.1:8500/v1/agent/members
    headers: {X-Consul-Token: "{{ consul_management_token if consul_secure | bool else '' }}"}
    timeout: 10
  register: consul_members_response
  until: consul_members_response.status | default(0) != 403
  retries: "{{ 20 if consul_is_server else 40 }}"
  delay: 1
  failed_when: false
  check_mode: false
  no_log: true

# Another cluster may show its members to anyone.
- name: Read the members of a cluster that rejects the token
  ansible.builtin.uri:
    url: http://127.0.0.1:8500/v1/agent/members
    timeout: 10
  register: consul_public_response
  failed_when: false
  check_mode: false
  when: consul_members_response.status | default(0) == 403

# An agent that denies by default is at the last stage, whatever has happened to its files.
- name: Read the agent's default policy
  ansible.builtin.uri:
    url: http://127.0.0.1:8500/v1/agent/self
    headers: {X-Consul-Token: "{{ consul_management_token }}"}
    return_content: true
    timeout: 10
  register: consul_self_response
  failed_when: false
  check_mode: false
  no_log: true
  when: consul_secure | bool and consul_found.running and consul_found.stage < 3

- name: Save the node's status
  ansible.builtin.set_fact:
    consul_status:
      host: "{{ inventory_hostname }}"
      address: "{{ consul_address }}"
      server: "{{ consul_is_server }}"
      foreign: "{{ consul_found.origin == 'foreign' }}"
      runs: "{{ consul_found.running }}"
      data_dir: "{{ consul_found.data_dir }}"
      stage: "{{ 3 if consul_self_response.content | default('') is search('ACLDefaultPolicy.: *.deny') else consul_found.stage }}"
      has_key: "{{ not consul_found.key_digests or consul_gossip_key | hash('sha256') in consul_found.key_digests }}"
      has_token: "{{ consul_found.token_digests | intersect(consul_token_digests) | length > 0 }}"
      leader: "{{ consul_leader_response.json | default('') }}"
      leads: "{{ consul_leader_response.json | default('') | regex_replace('[][]', '') == consul_address ~ ':8300' }}"
      rejected: "{{ consul_members_response.status | default(0) == 403 }}"
      datacenters: >-
        {{ (consul_members | map(attribute='Tags.dc') | list + consul_stored_datacenters) | unique | list }}
      servers: >-
        {{ consul_members | selectattr('Status', 'equalto', 1) | selectattr('Tags.role', 'equalto', 'consul')
           | map(attribute='Name') | list }}
  vars:
    consul_members: "{{ consul_members_response.json | default(consul_public_response.json | default([])) }}"
    consul_stored_datacenters: "{{ [consul_found.datacenter] if consul_found.origin == 'foreign' else [] }}"
    consul_token_digests: "{{ [consul_management_token, consul_agent_token] | map('hash', 'sha256') | list }}"
