---
# Without a leader, Docker takes 20 seconds for each answer, so retries alone do not limit the time.
- name: Save the current time
  ansible.builtin.set_fact:
    swarm_wait_started: "{{ now().timestamp() | int }}"

- name: Read the node's swarm status
  block:
    # Wait while the node starts or the managers elect a leader. vars/main.yml defines swarm_settled.
    - name: Read the swarm status from Docker
      community.docker.docker_host_info:
      register: swarm_host
      until: swarm_host is failed or swarm_settled
      retries: "{{ swarm_wait | int }}"
      delay: 1
  rescue:
    - name: Start Docker and read the status again
      ansible.builtin.import_tasks: start_docker.yml

- name: Save the node's swarm status
  ansible.builtin.set_fact:
    swarm_status:
      host: "{{ inventory_hostname }}"
      address: "{{ swarm_own_address }}"
      name: "{{ swarm_host.host_info.Name }}"
      state: "{{ swarm_info.LocalNodeState }}"
      node: "{{ swarm_info.NodeID }}"
      # Only managers know the ID of their swarm, and only they have an address at which nodes can join.
      cluster: "{{ swarm_info.Cluster.ID | default('') if swarm_info.ControlAvailable else '' }}"
      manager_address: "{{ swarm_manager_addresses[swarm_info.NodeID] | default('') }}"
      damaged: false
      error: "{{ swarm_info.Error }}"
  vars:
    swarm_manager_addresses: "{{ swarm_info.RemoteManagers | default([], true) | items2dict('NodeID', 'Addr') }}"
  when: swarm_host.host_info is defined

- name: Save why Docker does not answer
  ansible.builtin.set_fact:
    swarm_status:
      host: "{{ inventory_hostname }}"
      address: "{{ swarm_own_address }}"
      name: ""
      state: stopped
      node: ""
      cluster: ""
      manager_address: ""
      # An error about damaged data may not mention raft, but its log line always does (module=raft).
      damaged: "{{ 'raft' in swarm_log_line }}"
      error: "{{ swarm_log_message or swarm_host.msg | default('unknown error') }}"
  vars:
    swarm_log_line: "{{ swarm_crash.stdout | default('') }}"
    swarm_log_message: >-
      {{ swarm_log_line | regex_replace('^.*msg="([^"]*)".*$', '\1') }}
  when: swarm_host.host_info is not defined
