---
# Each agent restarts once, with the role's files and its own data, key and other settings. It then is like any agent
# of the role without TLS and ACLs, and the stages follow.
- name: Note that the agents will restart
  ansible.builtin.set_fact:
    consul_needs_restart: "{{ consul_found.running }}"
  changed_when: ansible_check_mode and consul_status.foreign

- name: Adopt the agents
  when: not ansible_check_mode
  block:
    # Stopped servers come first, because a running one may stop only while the others are healthy. The leader is last.
    - name: Adopt one agent at a time
      ansible.builtin.include_tasks: adopt_agent.yml
      loop: >-
        {{ consul_foreign | selectattr('server') | sort(attribute='runs,leads') | map(attribute='host') | list
           + consul_foreign | rejectattr('server') | map(attribute='host') | list }}
      loop_control:
        loop_var: consul_host

    - name: Wait until the adopted agents know the leader
      ansible.builtin.uri:
        url: http://127.0.0.1:8500/v1/status/leader
        timeout: 10
      register: consul_leader_response
      until: consul_leader_response.json | default('') | length > 0
      retries: "{{ consul_wait | int }}"
      delay: 1
      any_errors_fatal: true
      when: consul_status.foreign

    - name: Read and check the status of the nodes again
      ansible.builtin.import_tasks: survey.yml
