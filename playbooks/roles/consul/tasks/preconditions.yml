---
# If a check fails on one node, the play stops on all nodes.
- name: Check that the node is in the right datacenter
  ansible.builtin.assert:
    that: consul_status.datacenters | difference([consul_datacenter]) | length == 0
    fail_msg: >-
      {{ inventory_hostname }} is in datacenter {{ consul_status.datacenters | join(', ') }}, not {{ consul_datacenter }}.
      Nothing was changed. To move the node to this cluster, stop Consul on it and empty {{ consul_data_dir }}.
    quiet: true

- name: Check that the inventory contains all servers of the cluster
  ansible.builtin.assert:
    that: consul_status.servers | difference(groups['consul_servers']) | length == 0
    fail_msg: >-
      {{ inventory_hostname }} is in a cluster with servers that are not in this inventory:
      {{ consul_status.servers | difference(groups['consul_servers']) | join(', ') }}.
      Nothing was changed. To move the node to this cluster, stop Consul on it and empty {{ consul_data_dir }}.
    quiet: true

- name: Check that the cluster accepts the tokens of this inventory
  ansible.builtin.assert:
    that: not consul_status.rejected or consul_status.leader | length == 0 or consul_status.stage | int < 3
    fail_msg: >-
      {{ inventory_hostname }} is in a cluster that does not know the tokens of this inventory's consul_acl_seed.
      Nothing was changed. To move the node to this cluster, stop Consul on it and empty {{ consul_data_dir }}.
    quiet: true

- name: Check that TLS and ACLs stay enabled
  ansible.builtin.assert:
    that: consul_secure | bool or consul_status.stage | int == 0
    fail_msg: >-
      {{ inventory_hostname }} has TLS and ACLs, which consul_secure: false would disable. Nothing was changed.
      Remove consul_secure: false from the inventory.
    quiet: true

- name: Check that all nodes are in the same cluster
  ansible.builtin.assert:
    that: consul_leaders | length <= 1
    fail_msg: >-
      The nodes are in different clusters, whose leaders are {{ consul_leaders | join(', ') }}.
      Nothing was changed. To move a node to this cluster, stop Consul on it and empty {{ consul_data_dir }}.
    quiet: true
  run_once: true

- name: Check that all nodes are reached before TLS and ACLs are enabled
  ansible.builtin.assert:
    that: consul_stages | length == 1 or consul_nodes | difference(ansible_play_hosts) | length == 0
    fail_msg: >-
      Enabling TLS and ACLs would lock out the nodes that this run does not reach:
      {{ consul_nodes | difference(ansible_play_hosts) | join(', ') }}. Nothing was changed.
      Run the same command on all nodes when they are reachable.
    quiet: true
  run_once: true
