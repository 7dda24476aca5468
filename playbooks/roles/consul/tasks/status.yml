---
# The role writes the stage into the configuration. A node without a configuration is at stage 0.
- name: Read the security stage of the node's configuration
  ansible.builtin.command: grep -so "security stage [0-3]" /etc/consul.d/consul.hcl
  register: consul_stage_line
  changed_when: false
  failed_when: false
  check_mode: false

- name: Read the leader's address
  ansible.builtin.uri:
    url: http://127.0.0.1:8500/v1/status/leader
    timeout: 10
  register: consul_leader_response
  failed_when: false
  check_mode: false

# An agent that was just restarted answers 403 until it has read its log or asked a server.
- name: Read the cluster's members
  ansible.builtin.uri:
    url: http://127.0.0.1:8500/v1/agent/members
    headers: {X-Consul-Token: "{{ consul_management_token if consul_secure | bool else '' }}"}
    timeout: 10
  register: consul_members_response
  until: consul_members_response.status | default(0) != 403
  retries: 20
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

- name: Save the node's status
  ansible.builtin.set_fact:
    consul_status:
      host: "{{ inventory_hostname }}"
      address: "{{ consul_address }}"
      stage: "{{ consul_stage_line.stdout | default('') | regex_replace('[^0-9]', '') | default('0', true) | int }}"
      leader: "{{ consul_leader_response.json | default('') }}"
      leads: "{{ consul_leader_response.json | default('') == consul_address ~ ':8300' }}"
      rejected: "{{ consul_members_response.status | default(0) == 403 }}"
      datacenters: "{{ consul_members | map(attribute='Tags.dc') | unique | list }}"
      servers: >-
        {{ consul_members | selectattr('Status', 'equalto', 1) | selectattr('Tags.role', 'equalto', 'consul')
           | map(attribute='Name') | list }}
  vars:
    consul_members: "{{ consul_members_response.json | default(consul_public_response.json | default([])) }}"
