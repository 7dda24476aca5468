---
- name: Read the networks of the nodes
  ansible.builtin.import_tasks: free_networks.yml

# Docker's own pool is 10.0.0.0/8, so it fits only if the nodes use no part of that.
- name: Choose the address pool of overlay networks
  ansible.builtin.set_fact:
    swarm_address_pool: "{{ swarm_default_addr_pool or (swarm_free_pools[:1] if swarm_used_pools | select('match', '10[.]') | list else []) }}"
  vars:
    swarm_node_pools: "{{ swarm_statuses | map(attribute='address') | map('regex_replace', '[.][0-9]+[.][0-9:]+$', '.0.0/16') | list }}"
    swarm_used_pools: "{{ swarm_node_pools + swarm_taken_networks }}"
    swarm_free_pools: >-
      {{ swarm_pool_candidates | reject('in', swarm_used_pools) | list or swarm_pool_candidates | reject('in', swarm_node_pools) | list }}
  run_once: true

- name: Create the swarm
  community.docker.docker_swarm:
    state: present
    advertise_addr: "{{ swarm_manager_address }}"
    listen_addr: "{{ swarm_listen_address }}"
    data_path_addr: "{{ swarm_data_path_address or omit }}"
    default_addr_pool: "{{ swarm_address_pool or omit }}"
    # A custom pool needs a subnet size. Without one, Docker never allocates a network.
    subnet_size: "{{ swarm_subnet_size or (24 if swarm_address_pool else omit) }}"
    data_path_port: "{{ swarm_data_path_port or omit }}"
  # The answer contains the join tokens.
  no_log: true
  run_once: true
  delegate_to: "{{ swarm_manager }}"
  when: swarm_status.state == 'inactive'

- name: Read the status of the new swarm
  ansible.builtin.import_tasks: status.yml
