---
- name: Copy the certificates
  ansible.builtin.import_tasks: certificates.yml
  when: consul_stage | int >= 1

- name: Configure Consul
  ansible.builtin.template:
    src: "{{ consul_templates }}/consul.hcl.j2"
    dest: /etc/consul.d/consul.hcl
    owner: root
    group: consul
    mode: "0640"
    validate: consul validate -config-format=hcl %s
  # It contains the gossip key and tokens.
  diff: false

- name: List the cluster's servers for Consul
  ansible.builtin.template:
    src: "{{ consul_templates }}/consul-join.hcl.j2"
    dest: /etc/consul.d/join.hcl
    owner: root
    group: consul
    mode: "0640"

- name: Start the servers
  ansible.builtin.systemd_service:
    name: consul
    state: started
  when: consul_is_server

# A client needs its token when it starts, to get its certificate.
- name: Create policies and tokens
  ansible.builtin.import_tasks: tokens.yml
  when:
    - consul_stage | int >= 2
    - not ansible_check_mode

- name: Start the clients
  ansible.builtin.systemd_service:
    name: consul
    state: started
  when: not consul_is_server

# The service touches /run/consul/started when it starts. Unlike a handler, comparing file times also detects an
# upgraded binary and changes from an interrupted run. A new list of servers needs no restart.
- name: List what changed since Consul started
  ansible.builtin.command: >-
    find /etc/consul.d /etc/systemd/system/consul.service /usr/local/bin/consul /usr/bin/consul
    -not -type d -not -name join.hcl -cnewer /run/consul/started
  register: consul_newer
  changed_when: false
  failed_when: false
  check_mode: false

# The leader restarts last, so that there is only one election.
- name: Restart outdated agents, one at a time
  ansible.builtin.include_tasks: restart.yml
  loop: "{{ consul_statuses | sort(attribute='leads') | map(attribute='host') | list }}"
  loop_control:
    loop_var: consul_host
  run_once: true
  when: consul_restart | bool or hostvars[consul_host].consul_newer.stdout | default('') | length > 0

- name: Wait until the cluster is healthy
  ansible.builtin.import_tasks: health.yml
  when: not ansible_check_mode
