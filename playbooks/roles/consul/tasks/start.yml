---
- name: Start Consul, or put the previous configuration back
  block:
    - name: Start Consul
      ansible.builtin.systemd_service:
        name: consul
        state: started

    # The module takes an agent that systemd restarts again and again for one that runs.
    - name: Wait until Consul has started or failed  # noqa: command-instead-of-module
      ansible.builtin.command: systemctl start consul.service
      changed_when: false
      when: consul_status.leader | length == 0
  rescue:
    - name: Put the previous configuration back
      ansible.builtin.include_tasks: roll_back.yml
      vars:
        consul_failed_hosts: ["{{ inventory_hostname }}"]
