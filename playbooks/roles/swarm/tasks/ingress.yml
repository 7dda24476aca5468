---
# Docker creates this network with the swarm, and has no option for its MTU. It is replaced only while nothing can
# depend on it: the swarm has one node, no services and no other networks.
- name: List the networks of the new swarm
  community.docker.docker_host_info:
    networks: true
    networks_filters: {driver: overlay}
    verbose_output: true
  register: swarm_first_networks
  run_once: true
  delegate_to: "{{ swarm_manager }}"

- name: List the services of the new swarm
  community.docker.docker_swarm_info:
    services: true
  register: swarm_first_services
  # The answer contains the join tokens.
  no_log: true
  run_once: true
  delegate_to: "{{ swarm_manager }}"

- name: Create the ingress network with the path's MTU
  community.docker.docker_network:
    name: ingress
    driver: overlay
    ingress: true
    ipam_config: "{{ [{'subnet': swarm_ingress_subnets[0]}] if swarm_ingress_subnets else omit }}"
    driver_options: {com.docker.network.driver.mtu: "{{ swarm_mtu | string }}"}
  vars:
    swarm_ingress_subnets: >-
      {{ swarm_first_networks.networks | map(attribute='IPAM.Config') | select | flatten | map(attribute='Subnet') | list }}
  when:
    - swarm_first_services.services | length == 0
    - swarm_first_networks.networks | rejectattr('Name', 'equalto', 'ingress') | list | length == 0
    - >-
      swarm_first_networks.networks | map(attribute='Options') | select | map('list') | flatten
      | intersect(['encrypted', 'com.docker.network.driver.mtu']) | length == 0
  # The node removes the old network in the background.
  register: swarm_ingress
  until: swarm_ingress is not failed
  retries: "{{ swarm_wait | int }}"
  delay: 1
  run_once: true
  delegate_to: "{{ swarm_manager }}"
