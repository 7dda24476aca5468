---
- name: Adopt the agent, or stop on all nodes
  when: inventory_hostname == consul_host
  any_errors_fatal: true
  block:
    - name: Wait until all servers are healthy
      ansible.builtin.uri:
        url: http://127.0.0.1:8500/v1/operator/autopilot/health
        status_code: [200, 429]
        timeout: 10
      register: consul_health
      until: consul_health.json.Healthy | default(false)
      retries: "{{ consul_wait | int }}"
      delay: 1
      when: consul_is_server and consul_status.leader | length > 0

    - name: Restart Consul with the role's files
      ansible.builtin.command:
        argv: "{{ consul_node_command }}"
        stdin: "{{ consul_node_input | to_json }}"
      vars:
        consul_stage: 0
        consul_call: adoption.adopt
        consul_arguments: {files: "{{ consul_files | combine(consul_service_file) }}", data_dir: "{{ consul_data_dir }}"}
      register: consul_adoption
      changed_when: true
      no_log: true

    - name: Check that Consul has started
      ansible.builtin.assert:
        that: not (consul_adoption.stdout | from_json).problem
        fail_msg: "{{ (consul_adoption.stdout | from_json).problem }}"
        quiet: true

    # Autopilot may not have noticed the restart yet. A consistent read through this agent proves that it is back.
    - name: Wait until the agent reaches the leader
      ansible.builtin.uri:
        url: http://127.0.0.1:8500/v1/catalog/nodes?consistent
        timeout: 10
      register: consul_catalog
      until: consul_catalog.status == 200
      retries: "{{ consul_wait | int }}"
      delay: 1
      when: consul_status.leader | length > 0
