---
# Without a leader, Docker takes 20 seconds for each answer, so retries alone do not limit the time.
- name: Save the current time
  ansible.builtin.set_fact:
    swarm_wait_started: "{{ now().timestamp() | int }}"

- name: Read the node's swarm status
  block:
    - name: Read the swarm status from Docker
      community.docker.docker_host_info:
      register: swarm_host
      until: swarm_host is failed or swarm_settled
      retries: "{{ swarm_wait | int }}"
      delay: 1
  rescue:
    # After a few crashes systemd refuses to start a service for a minute.
    - name: Reset the start limit of Docker # noqa: command-instead-of-module
      ansible.builtin.command: systemctl reset-failed docker.socket docker.service
      changed_when: false
      failed_when: false

    - name: Start Docker
      ansible.builtin.service:
        name: docker
        state: started
      failed_when: false

    # If a manager's data is damaged, Docker answers for some seconds after each start, until it hears from
    # the leader. In check mode Docker may not be installed or running yet.
    - name: Read the swarm status again
      community.docker.docker_host_info:
      register: swarm_host
      until: swarm_host is failed or swarm_settled
      retries: "{{ swarm_wait | int }}"
      delay: 1
      ignore_errors: true

    # Use grep, because some builds of journalctl do not support --grep.
    - name: Read Docker's last error # noqa: risky-shell-pipe
      ansible.builtin.shell: >-
        journalctl --unit docker --output cat --since -5min
        | grep -E 'level=(fatal|panic)|^failed to start daemon' | tail -n 1
      register: swarm_crash
      changed_when: false
      check_mode: false
      when: swarm_host is failed

- name: Save the node's swarm status
  ansible.builtin.set_fact:
    swarm_status:
      host: "{{ inventory_hostname }}"
      address: "{{ swarm_own_address }}"
      name: "{{ swarm_host.host_info.Name | default('') }}"
      state: "{{ swarm_info.LocalNodeState | default('stopped') }}"
      node: "{{ swarm_info.NodeID | default('') }}"
      cluster: "{{ (swarm_info.Cluster | default({}, true)).ID | default('') if swarm_info.ControlAvailable | default(false) else '' }}"
      manager_address: >-
        {{ swarm_info.RemoteManagers | default([], true) | selectattr('NodeID', 'equalto', swarm_info.NodeID | default(''))
           | map(attribute='Addr') | first | default('') }}
      # An error about damaged data may not mention raft, but its log line always does (module=raft).
      damaged: "{{ swarm_host.host_info is not defined and 'raft' in (swarm_crash | default({})).stdout | default('') }}"
      error: >-
        {{ swarm_info.Error | default('') if swarm_host.host_info is defined
           else (swarm_crash | default({})).stdout | default('') | regex_replace('^.*msg="([^"]*)".*$', '\1')
           or swarm_host.msg | default('unknown error') }}
