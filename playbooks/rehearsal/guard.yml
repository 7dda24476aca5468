---
# `provision test` and `up --create` run this playbook on their own machines. It is not for servers.
- name: Keep the machines from the real servers
  hosts: all
  gather_facts: false
  become: true
  environment: "{{ proxy_environment | default({}) }}"
  tasks:
    - name: Close the addresses of the servers, and private networks
      ansible.builtin.import_tasks: tasks/network.yml
