---
# Run an image registry in the swarm. It requires mutual TLS, so only the cluster's nodes can push and pull.
- name: Trust the registry
  hosts: all
  gather_facts: false
  become: true
  tasks:
    - name: Install the registry's certificates
      ansible.builtin.import_role:
        name: registry
        tasks_from: trust

- name: Run the registry
  hosts: swarm_managers
  gather_facts: false
  become: true
  roles:
    - role: registry
      when: not registry_trust_only | default(false)
