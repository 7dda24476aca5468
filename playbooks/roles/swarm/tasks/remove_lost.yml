---
# If a machine is recreated with the same name, the swarm takes a moment to mark the old member as down. A
# member that stays up is another machine with the same name, and is not removed.
- name: Wait until the lost members are down
  community.docker.docker_node_info:
    name: "{{ item.ID }}"
  loop: "{{ swarm_lost }}"
  loop_control:
    label: "{{ item.Description.Hostname | default('no name') }} ({{ item.ID }})"
  register: swarm_down
  until: >-
    swarm_down is not failed and (swarm_down.nodes | map(attribute='Status.State') | list == ['down']
    or swarm_down.attempts | default(1) >= 5 and swarm_down.nodes | selectattr('Description.Hostname', 'defined') | list == [])
  retries: "{{ swarm_wait | int }}"
  delay: 1
  delegate_to: "{{ swarm_manager }}"

- name: Demote lost managers, so that they do not count for the quorum
  community.docker.docker_node:
    hostname: "{{ item.ID }}"
    role: worker
  loop: "{{ swarm_lost | selectattr('ManagerStatus', 'defined') | list }}"
  loop_control:
    label: "{{ item.Description.Hostname | default('no name') }} ({{ item.ID }})"
  delegate_to: "{{ swarm_manager }}"

# A demotion takes effect after a moment.
- name: Remove lost members
  community.docker.docker_swarm:
    state: remove
    node_id: "{{ item.ID }}"
    force: "{{ item.Description.Hostname is not defined }}"  # Such a member never counts as down.
  loop: "{{ swarm_lost }}"
  loop_control:
    label: "{{ item.Description.Hostname | default('no name') }} ({{ item.ID }})"
  register: swarm_removed
  until: swarm_removed is not failed
  retries: "{{ swarm_wait | int }}"
  delay: 1
  delegate_to: "{{ swarm_manager }}"
