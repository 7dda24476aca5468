---
- name: Start Consul, or put the previous configuration back
  block:
    - name: Start Consul
      ansible.builtin.systemd_service:
        name: consul
        state: started
  rescue:
    - name: Put the previous configuration back
      ansible.builtin.include_tasks: roll_back.yml
      vars:
        consul_failed_hosts: ["{{ inventory_hostname }}"]
