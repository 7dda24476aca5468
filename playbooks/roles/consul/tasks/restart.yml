---
- name: Wait until all servers are healthy
  ansible.builtin.uri:
    url: http://127.0.0.1:8500/v1/operator/autopilot/health
    headers: "{{ consul_headers }}"
    status_code: [200, 429]
    timeout: 10
  register: consul_health
  until: consul_health.json.Healthy | default(false)
  retries: "{{ consul_wait | int }}"
  delay: 1
  when: not ansible_check_mode and consul_failed_hosts | length == 0

- name: Restart the agent, unless an earlier one has failed
  when: consul_failed_hosts | length == 0
  block:
    - name: Restart Consul
      ansible.builtin.systemd_service:
        name: consul
        state: restarted
        daemon_reload: true
      delegate_to: "{{ consul_host }}"

    - name: Wait until the agent knows the leader
      ansible.builtin.uri:
        url: http://127.0.0.1:8500/v1/status/leader
        timeout: 10
      register: consul_leader_response
      until: consul_leader_response.json | default('') | length > 0
      retries: "{{ consul_wait | int }}"
      delay: 1
      when: not ansible_check_mode
      delegate_to: "{{ consul_host }}"
  rescue:
    - name: Note that the agent has failed
      ansible.builtin.set_fact:
        consul_has_failed: true
      delegate_to: "{{ consul_host }}"
      delegate_facts: true
