---
- name: Read the installed version of Consul
  ansible.builtin.import_tasks: version.yml

- name: Check that Consul is installed
  ansible.builtin.assert:
    that: ansible_check_mode or consul_installed_version | length > 0
    fail_msg: Consul is not installed. Run install.yml first.
    quiet: true

- name: Check the gossip key
  ansible.builtin.assert:
    # An adopted Consul may have a key of 16 or 24 bytes.
    that: consul_gossip_key is match('^([A-Za-z0-9+/]{43}=|[A-Za-z0-9+/]{32}|[A-Za-z0-9+/]{22}==)$')
    fail_msg: >-
      consul_gossip_key has to be 32 random bytes in base64. Create it with `consul keygen` and keep it in the inventory.
      For a swarm without Consul, set `consul_enabled: false`.
    quiet: true

- name: Check the seed of the ACL tokens
  ansible.builtin.assert:
    that: not consul_secure | bool or consul_acl_seed is match('^[A-Za-z0-9+/]{43}=$')
    fail_msg: consul_acl_seed has to be 32 random bytes in base64. Create it with `consul keygen` and keep it in the inventory.
    quiet: true

- name: Check that there are certificates
  ansible.builtin.assert:
    that: not consul_secure | bool or consul_tls_files | length > 0
    fail_msg: consul_tls_files has to be a folder of certificates. Create it with `provision consul certificates`.
    quiet: true

# In check mode Consul may not be installed yet, so there is nothing to compare.
- name: Form the cluster
  when: consul_installed_version | length > 0
  # Consul listens on the node itself, so requests must not go through a proxy.
  module_defaults:
    ansible.builtin.uri: {use_proxy: false}
  block:
    - name: Read and check the status of the nodes
      ansible.builtin.import_tasks: survey.yml

    - name: Adopt a Consul that the role did not set up
      ansible.builtin.include_tasks: adopt.yml
      when: consul_foreign | length > 0

    - name: Keep the original files
      ansible.builtin.import_tasks: originals.yml

    - name: Configure and start Consul
      ansible.builtin.include_tasks: stage.yml
      loop: "{{ consul_stages }}"
      loop_control:
        loop_var: consul_stage
      when: consul_foreign | length == 0  # In check mode, nothing has been adopted.

    - name: Let the node and its containers resolve names in Consul
      ansible.builtin.include_tasks: dns.yml
      when: consul_dns | bool and not consul_is_kept

    - name: Register the node's services in Consul
      ansible.builtin.include_tasks: services.yml
      when: consul_services | bool and not consul_is_kept

    - name: Look for the proxy for containers
      ansible.builtin.stat:
        path: /etc/systemd/system/provision-consul-proxy.service
        get_checksum: false
        get_mime: false
        get_attributes: false
      register: consul_proxy_unit

    - name: Set up or remove the proxy for containers
      ansible.builtin.include_tasks: containers.yml
      when: (consul_wants_proxy or consul_proxy_unit.stat.exists) and not consul_is_kept

    - name: Delete unused tokens
      ansible.builtin.import_tasks: prune.yml
      when:
        - consul_secure | bool
        - not ansible_check_mode
        - not consul_only_joins
