---
# Containers cannot reach hosts with addresses inside their overlay network's subnet, and Docker's own pool
# begins with 10.0.0.0/24. If nodes have addresses in 10.0.0.0/8, use the last 10.N.0.0/16 that contains none of them.
- name: Choose the address pool of overlay networks
  ansible.builtin.set_fact:
    swarm_address_pool: "{{ swarm_default_addr_pool or (['10.' ~ swarm_free_octet ~ '.0.0/16'] if swarm_used_octets else []) }}"
  vars:
    swarm_addresses: "{{ swarm_statuses | map(attribute='address') | select('match', '10[.]') | list }}"
    swarm_used_octets: "{{ swarm_addresses | map('split', '.') | map(attribute=1) | list }}"
    swarm_free_octet: "{{ range(255, 0, -1) | map('string') | reject('in', swarm_used_octets) | first }}"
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
