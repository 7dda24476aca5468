---
# Containers cannot reach hosts with addresses inside their overlay network's subnet. vars/main.yml has the result as
# swarm_taken_networks. Without the program ip, only the nodes' own addresses count.
- name: Find the networks that the node's addresses and routes occupy
  ansible.builtin.command:
    argv: "{{ ['python3', '-I', '-', '10.10.1.0/24'] + swarm_pool_candidates }}"
    stdin: "{{ lookup('ansible.builtin.file', role_path ~ '/files/taken_networks.py') }}"
  register: swarm_occupied
  changed_when: false
  failed_when: false
  check_mode: false
