---
- name: Check that no node is left behind at an earlier stage
  ansible.builtin.assert:
    that: consul_stages | length == 1 or consul_nodes | difference(ansible_play_hosts) | length == 0
    fail_msg: >-
      The next step towards TLS and ACLs would lock out {{ consul_nodes | difference(ansible_play_hosts) | join(', ') }}.
      Repair the failure there, and run the same command again.
    quiet: true
  run_once: true

- name: Configure the agent
  when: not consul_is_kept
  block:
    - name: Validate the new configuration and keep the old one
      ansible.builtin.command:
        argv: "{{ consul_node_command }}"
        stdin: "{{ consul_node_input | to_json }}"
      vars:
        consul_call: service.prepare
        consul_arguments: {files: "{{ consul_files }}", data_dir: "{{ consul_found.data_dir }}", check: "{{ ansible_check_mode }}"}
      register: consul_prepared
      changed_when: false
      check_mode: false
      no_log: true

    - name: Check that the new configuration is safe
      ansible.builtin.assert:
        that: not (consul_prepared.stdout | from_json).problem
        fail_msg: "{{ (consul_prepared.stdout | from_json).problem }}"
        quiet: true

    - name: Copy the certificates
      ansible.builtin.import_tasks: certificates.yml
      when: consul_stage | int >= 1

    # With expired certificates, there would be no leader for the restarts below.
    - name: Let the running agent read its certificates  # noqa: command-instead-of-module
      ansible.builtin.command: systemctl kill --kill-who=main --signal=HUP consul.service
      changed_when: false
      failed_when: false
      when:
        - consul_stages == [3] and (consul_prepared.stdout | from_json).started
        - consul_copied_authority is changed or consul_copied_pair is changed or (consul_prepared.stdout | from_json).outdated

    - name: Configure Consul
      ansible.builtin.template:
        src: "{{ consul_templates }}/consul.hcl.j2"
        dest: /etc/consul.d/consul.hcl
        owner: root
        group: consul
        mode: "0640"
      # It contains the gossip key and tokens.
      diff: false

    # Consul reads this file first, so the same setting in any other file wins. A reload is enough for it.
    - name: Write the token for services and checks in files
      ansible.builtin.copy:
        content: |
          # Written by role consul.
          acl {
            tokens {
              config_file_service_registration = "{{ consul_definitions_token }}"
            }
          }
        dest: /etc/consul.d/00-provision-token.hcl
        owner: root
        group: consul
        mode: "0640"
      diff: false
      no_log: true
      when: consul_has_token_file

- name: List the cluster's servers for Consul
  ansible.builtin.template:
    src: "{{ consul_templates }}/consul-join.hcl.j2"
    dest: /etc/consul.d/join.hcl
    owner: root
    group: consul
    mode: "0640"

# The cluster cannot become healthy before this restart. A majority of the servers stays up.
- name: Stop a server whose configuration keeps it out of the cluster
  ansible.builtin.systemd_service:
    name: consul
    state: stopped
    daemon_reload: true
  vars:
    consul_sound: "{{ consul_statuses | selectattr('server') | selectattr('leader') | map(attribute='host') | list }}"
  when:
    - consul_is_server and not consul_is_kept and consul_stage == consul_stages | first
    - (consul_prepared.stdout | from_json).outdated
    - inventory_hostname not in consul_sound and 2 * consul_sound | length > consul_provision_servers | length

- name: Start the servers
  ansible.builtin.import_tasks: start.yml
  when: consul_is_server

# A server stops trying to join once it has reached itself, and the others never contact a member that they list as left.
# Without a leader it cannot check tokens, so another agent has to ask. If that fails, the waits below report it.
# Its own answer does not count, because a leader goes on contacting a removed server for a few seconds.
- name: Reconnect a server that has joined only itself
  ansible.builtin.uri:
    url: http://127.0.0.1:8500/v1/agent/join/{{ consul_status.address }}
    method: PUT
    headers: "{{ consul_headers }}"
    timeout: 30
  vars:
    consul_witness: >-
      {{ (consul_running | selectattr('leads') | list + consul_running | rejectattr('host', 'equalto', inventory_hostname) | list)
         | first | default({'host': inventory_hostname, 'servers': []}) }}
  delegate_to: "{{ consul_witness.host }}"
  register: consul_reconnected
  changed_when: consul_reconnected.status | default(0) == 200
  failed_when: false
  when:
    - consul_is_server and consul_stage == consul_stages | first and not ansible_check_mode
    - consul_status.runs
    - consul_witness.servers | length > 0 and inventory_hostname not in consul_witness.servers

# A client needs its token when it starts, to get its certificate.
- name: Create policies and tokens
  ansible.builtin.import_tasks: tokens.yml
  when:
    - consul_stage | int >= 2
    - not ansible_check_mode

- name: Create the missing tokens
  ansible.builtin.uri:
    url: http://127.0.0.1:8500/v1/acl/tokens
    headers: "{{ consul_headers }}"
  vars:
    consul_wanted_descriptions: >-
      {{ consul_token_names | map('regex_replace', '^(.+)$', 'provision: \1 (' ~ consul_seed_id ~ ')') | list }}
  register: consul_listed_tokens
  changed_when:
    - consul_listed_tokens.status | default(0) == 200
    - consul_wanted_descriptions is not subset(consul_listed_tokens.json | map(attribute='Description') | list)
  failed_when: false
  # A dry run skips the tasks above. This one only reports whether they would create a token.
  check_mode: false
  no_log: true
  run_once: true
  when: ansible_check_mode and consul_stages == [3] and consul_status.leader | length > 0

# It would go on asking for its certificate with the old authority and token, until its start times out.
- name: Stop a client that cannot finish its start
  ansible.builtin.shell: '[ "$(systemctl is-active consul.service)" != activating ] || systemctl stop consul.service'
  changed_when: false
  when: not consul_is_server and not consul_is_kept and consul_status.leader | length == 0

- name: Start the clients
  ansible.builtin.import_tasks: start.yml
  when: not consul_is_server

# `provision plan` reads this fact. Comments and a new list of servers need no restart.
- name: Decide whether the agent needs a restart
  ansible.builtin.set_fact:
    consul_needs_restart: >-
      {{ false if consul_only_joins
         else consul_restart | bool or (consul_prepared.stdout | from_json).outdated
         or (consul_prepared.stdout | from_json).started and (consul_copied_authority is changed or consul_copied_pair is changed) }}
    consul_has_failed: false

# After a rotation, the agent could no longer update the services and checks that modules have registered.
- name: Renew the token of stored services and checks
  ansible.builtin.command:
    argv: "{{ consul_node_command }}"
    stdin: "{{ consul_node_input | to_json }}"
  vars:
    consul_call: service.renew_registrations
    consul_arguments: {data_dir: "{{ consul_found.data_dir or consul_data_dir }}", token: "{{ consul_definitions_token }}"}
  register: consul_renewed
  changed_when: consul_renewed.rc == 0 and (consul_renewed.stdout | from_json).changed
  no_log: true
  when: consul_needs_restart | bool and consul_stages == [3] and not ansible_check_mode

# Each restart waits for a healthy cluster, which a server that others list as leaving prevents.
- name: Correct the lists of members before a restart
  ansible.builtin.include_tasks: rejoin.yml
  when:
    - not ansible_check_mode
    - ansible_play_hosts | map('extract', hostvars, 'consul_needs_restart') | map('bool') | select | list | length > 0

# The leader restarts last, so that there is only one election.
- name: Restart outdated agents, one at a time
  ansible.builtin.include_tasks: restart.yml
  loop: "{{ consul_statuses | sort(attribute='leads') | map(attribute='host') | list }}"
  loop_control:
    loop_var: consul_host
  run_once: true
  when: hostvars[consul_host].consul_needs_restart | bool

- name: Put the previous configuration back
  ansible.builtin.include_tasks: roll_back.yml
  when: consul_failed_hosts | length > 0

# Unlike a handler, the comparison survives an interrupted run.
- name: Let the agent read the token for files
  ansible.builtin.shell: |
    set -e
    for stamp in /run/consul/started /run/provision-consul/reloaded; do
      if [ "$stamp" -nt /etc/consul.d/00-provision-token.hcl ]; then exit 0; fi
    done
    systemctl reload consul.service
    touch /run/provision-consul/reloaded
    echo reloaded
  register: consul_token_file_reload
  changed_when: consul_token_file_reload.stdout | length > 0
  when: consul_has_token_file and not consul_is_kept and not ansible_check_mode

- name: Wait until the cluster is healthy
  ansible.builtin.import_tasks: health.yml
  when: not ansible_check_mode
