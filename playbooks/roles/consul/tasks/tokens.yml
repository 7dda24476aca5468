---
# The tokens are derived from consul_acl_seed. Their descriptions name their purpose and seed, so the role
# can find missing and unused tokens without reading a secret.
- name: Wait until there is a leader
  ansible.builtin.uri:
    url: http://127.0.0.1:8500/v1/status/leader
    timeout: 10
  register: consul_leader_answer
  until: consul_leader_answer.json | default('') | length > 0
  retries: "{{ consul_wait | int * 5 }}"
  delay: "{{ 0.2 }}"  # a template, because ansible-lint takes only whole numbers
  run_once: true

# After the first election, followers reject tokens for up to 6 seconds. The leader accepts them at once.
- name: Create policies and tokens through the leader
  run_once: true
  delegate_to: "{{ consul_leader_host }}"
  no_log: true
  block:
    - name: Wait until the leader accepts the management token
      ansible.builtin.uri:
        url: http://127.0.0.1:8500/v1/acl/token/self
        headers: {X-Consul-Token: "{{ consul_authority_token }}"}
        timeout: 10
      register: consul_management
      until: consul_management.status == 200
      retries: "{{ consul_wait | int * 5 }}"
      delay: "{{ 0.2 }}"

    - name: Describe the management token
      ansible.builtin.uri:
        url: "http://127.0.0.1:8500/v1/acl/token/{{ consul_management.json.AccessorID }}"
        method: PUT
        headers: {X-Consul-Token: "{{ consul_authority_token }}"}
        body_format: json
        body:
          Description: "{{ consul_description }}"
          Policies: [{ID: 00000000-0000-0000-0000-000000000001}]  # global-management
      vars:
        consul_description: "provision: management ({{ consul_seed_id }})"
      changed_when: true
      when:
        - consul_authority_token == consul_management_token
        - consul_management.json.Description != consul_description

    - name: List the policies
      ansible.builtin.uri:
        url: http://127.0.0.1:8500/v1/acl/policies
        headers: {X-Consul-Token: "{{ consul_authority_token }}"}
        timeout: 10
      register: consul_policy_list

    - name: List the tokens
      ansible.builtin.uri:
        url: http://127.0.0.1:8500/v1/acl/tokens
        headers: {X-Consul-Token: "{{ consul_authority_token }}"}
        timeout: 10
      register: consul_token_list

    - name: Create or update the policies
      ansible.builtin.uri:
        url: "http://127.0.0.1:8500/v1/acl/policy{{ '/' ~ consul_old_policy.ID if consul_old_policy else '' }}"
        method: PUT
        headers: {X-Consul-Token: "{{ consul_authority_token }}"}
        body_format: json
        body:
          Name: "provision-{{ item.key }}"
          Description: "{{ consul_policy_description }}"
          Rules: "{{ item.value }}"
      loop: "{{ consul_policies | dict2items }}"
      loop_control:
        label: "{{ item.key }}"
      vars:
        consul_policy_description: "Of provision, rules {{ (item.value | hash('sha256'))[:8] }}"
        consul_old_policy: >-
          {{ consul_policy_list.json | selectattr('Name', 'equalto', 'provision-' ~ item.key) | first | default({}) }}
      when: consul_old_policy.Description | default('') != consul_policy_description
      changed_when: true

    - name: Create the missing tokens
      ansible.builtin.uri:
        url: http://127.0.0.1:8500/v1/acl/token
        method: PUT
        headers: {X-Consul-Token: "{{ consul_authority_token }}"}
        body_format: json
        body:
          Description: "provision: {{ item }} ({{ consul_seed_id }})"
          SecretID: "{{ (consul_acl_seed ~ ' ' ~ item) | hash('sha256') | to_uuid }}"
          Policies: >-
            {{ [] if item is match('agent ')
               else [{'Name': 'global-management' if item == 'management' else 'provision-' ~ item}] }}
          NodeIdentities: >-
            {{ [{'NodeName': item | regex_replace('^agent ', ''), 'Datacenter': consul_datacenter}]
               if item is match('agent ') else [] }}
      loop: "{{ consul_token_names }}"
      register: consul_created_tokens
      when: "'provision: ' ~ item ~ ' (' ~ consul_seed_id ~ ')' not in consul_token_list.json | map(attribute='Description')"
      changed_when: true

# A new server has already tried its token, and would try it again only after half a minute.
- name: Let the servers use their new tokens
  ansible.builtin.uri:
    url: http://127.0.0.1:8500/v1/agent/token/agent
    method: PUT
    headers: {X-Consul-Token: "{{ consul_authority_token }}"}
    body_format: json
    body: {Token: "{{ consul_agent_token }}"}
  register: consul_token_answer
  until: consul_token_answer.status == 200
  retries: "{{ consul_wait | int * 5 }}"
  delay: "{{ 0.2 }}"
  no_log: true
  when:
    - consul_is_server
    - consul_authority_token == consul_management_token
    - consul_stages | length == 1
    - consul_created_tokens is changed
