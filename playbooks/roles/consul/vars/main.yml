---
consul_templates: "{{ role_path }}/templates"

# The command and the input that run the programs in files/node/ on a node, see run.py there.
consul_node_command: [python3, -I, -S, -c, "{{ lookup('ansible.builtin.file', role_path ~ '/files/node/run.py') }}"]
consul_node_input: {modules: "{{ consul_node_modules }}", call: "{{ consul_call }}", arguments: "{{ consul_arguments }}"}
consul_node_modules:
  hcl: "{{ lookup('ansible.builtin.file', role_path ~ '/files/node/hcl.py') }}"
  agent: "{{ lookup('ansible.builtin.file', role_path ~ '/files/node/agent.py') }}"
  service: "{{ lookup('ansible.builtin.file', role_path ~ '/files/node/service.py') }}"
  adoption: "{{ lookup('ansible.builtin.file', role_path ~ '/files/node/adoption.py') }}"

# The files that the role writes at the current stage.
consul_files:
  /etc/consul.d/consul.hcl: "{{ lookup('ansible.builtin.template', consul_templates ~ '/consul.hcl.j2') }}"
  /etc/consul.d/join.hcl: "{{ lookup('ansible.builtin.template', consul_templates ~ '/consul-join.hcl.j2') }}"
consul_service_file:
  /etc/systemd/system/consul.service: "{{ lookup('ansible.builtin.template', consul_templates ~ '/consul.service.j2') }}"

consul_lost_secrets_hint: >-
  If this cluster's secrets are lost, run `provision cluster import --take-over FILE`, or `provision cluster reclaim`
  without an export. With your own inventory, set consul_gossip_key and consul_acl_seed to the cluster's values.

# Such as "1.8.7"; empty if Consul is not installed.
consul_installed_version: >-
  {{ consul_version_output.stdout | regex_replace('(?s)^Consul v([0-9.]+).*$', '\1')
     if consul_version_output.stdout | default('') else '' }}

consul_file_version: >-
  {{ consul_file_output.stdout | default('') | regex_findall('^Consul v([0-9.]+)') | first | default('') }}
consul_staging_directory: /usr/local/lib/consul-file

consul_newest_in_play: >-
  {% set newest = namespace(number='0', version='') -%}
  {% for text in ansible_play_hosts | map('extract', hostvars) | map(attribute='consul_version_output.stdout', default='') -%}
  {% for number, suffix in text | regex_findall('^Consul v([0-9.]+)([A-Za-z0-9.+-]*)') if number is version(newest.number, '>') -%}
  {% set newest.number = number %}{% set newest.version = number ~ suffix %}{% endfor %}{% endfor %}{{ newest.version }}

# The version of Debian bullseye's package. Later releases of Debian have none.
consul_debian_version: 1.8.7

# HashiCorp's releases in order, as in provision/cluster/model/upgrade_path.py.
consul_release_series: [
  "1.8", "1.9", "1.10", "1.11", "1.12", "1.13", "1.14", "1.15", "1.16", "1.17", "1.18", "1.19", "1.20", "1.21", "1.22",
  "2.0", "2.1"]

# Only numbers are compared, so "1.21.5+ent" becomes "1.21.5". The suffix selects the download.
consul_suffix: "[+-].*"
consul_chosen_number: "{{ consul_chosen_version | regex_replace(consul_suffix, '') }}"
consul_cluster_number: "{{ consul_cluster.version | regex_replace(consul_suffix, '') }}"

consul_shown_url: "{{ consul_release_url | regex_replace('//[^/]*@', '//') }}"

# Only a machine that provision has created may fall back to Debian's package. provision lists them.
consul_is_created_machine: "{{ inventory_hostname in provision_created_machines | default([]) }}"

# -1 stands for no answer. A proxy that blocks a site answers with 403 or 407. provision/cluster/commands/bake.py agrees.
consul_unreachable_statuses: [-1, 403, 407]

# provision reads the URL from this text, to find out whether a fallback is still necessary.
consul_probe_failure: >-
  {{ consul_shown_url }}/{{ consul_chosen_version or consul_default_version }}/consul_{{
  consul_chosen_version or consul_default_version }}_SHA256SUMS
  {{ 'does not exist (HTTP 404)' if consul_probe.status | default(-1) == 404
     else 'answers with HTTP ' ~ consul_probe.status if consul_probe.status | default(-1) > 0
     else 'cannot be reached: ' ~ consul_probe.msg | default('no answer')
       | regex_replace('^Status code was -1 and not \S+ (Request failed: )?', '') | regex_replace('//[^/ ]*@', '//') }}

consul_architectures:
  x86_64: amd64
  aarch64: arm64
  i386: "386"
  i686: "386"
  armv7l: arm

consul_download_directory: /var/cache
consul_hash_list: consul_{{ consul_chosen_version }}_SHA256SUMS

# The words of provision's get_url, and of Ansible's.
consul_mismatch: checksum is wrong|did not match

consul_zip: >-
  consul_{{ consul_chosen_version }}_linux_{{
  consul_architectures[ansible_facts['architecture']] | default(ansible_facts['architecture']) }}.zip

# The shipped playbooks also find the servers and clients of an inventory that lacks these groups.
consul_provision_servers: "{{ provision_consul_servers if provision_consul_servers is defined else groups['consul_servers'] }}"
consul_provision_clients: "{{ provision_consul_clients | default(groups['consul_clients'] | default([])) }}"
consul_is_server: "{{ inventory_hostname in consul_provision_servers }}"
# Each list of members has all nodes, so only as many clients are asked as in the check consul.members.
consul_observers: "{{ consul_provision_servers + consul_provision_clients[:3] }}"
consul_nodes: "{{ consul_provision_servers + consul_provision_clients }}"

# `provision bootstrap swarm` sets consul_joining to the new nodes. The others get only the new list of servers, and no
# agent restarts.
consul_only_joins: "{{ consul_joining is defined }}"
consul_is_kept: "{{ consul_joining is defined and inventory_hostname not in consul_joining }}"

# Where a node keeps its certificates.
consul_tls_directory: /etc/consul.d/tls

# Older agents register the services in their files with the token for anonymous requests.
consul_has_token_file: "{{ consul_stage | int >= 2 and consul_installed_version is version('1.15', '>=') }}"

# These servers apply the timeout to idle streams too: https://github.com/hashicorp/consul/issues/23923
# Later ones keep it, because it is one of two defenses against CVE-2026-87106.
consul_needs_no_timeout: >-
  {{ consul_is_server and consul_installed_version is version('2.0.4', '>=') and consul_installed_version is version('2.1', '<')
     and consul_extra_config | string is not search('(?m)^[^#/]*rpc_handshake_timeout') }}

# A value of consul_containers that is no boolean is a project's own variable.
consul_wants_proxy: >-
  {{ consul_containers | bool if consul_containers | string | lower in ['true', 'yes', 'on', '1', 'false', 'no', 'off', '0', 'none']
     else consul_proxy_unit.stat.exists }}

# The port opens only when servers verify all incoming connections.
consul_serves_https: "{{ consul_is_server and consul_stage | int >= 3 }}"

# The status of every reachable node before this run changed anything, see tasks/status.yml.
consul_statuses: >-
  {{ ansible_play_hosts | map('extract', hostvars) | selectattr('consul_status', 'defined')
     | map(attribute='consul_status') | list }}
consul_running: "{{ consul_statuses | selectattr('leader') | list }}"
consul_foreign: "{{ consul_statuses | selectattr('foreign') | list }}"
consul_failed_hosts: >-
  {{ ansible_play_hosts_all | map('extract', hostvars) | selectattr('consul_has_failed', 'defined')
     | selectattr('consul_has_failed') | map(attribute='inventory_hostname') | list }}
consul_leaders: "{{ consul_running | map(attribute='leader') | unique | list }}"

# tasks/leader.yml replaces this value. Ansible needs one even for skipped tasks that are delegated to the leader.
consul_leader_host: "{{ inventory_hostname }}"

# Tokens are derived from the seed: nothing has to be exchanged, and an interrupted run finds what it
# created. docs/reference/consul-agents.md lists the tokens. Roles monitoring and docker derive their own.
consul_management_token: "{{ (consul_acl_seed ~ ' management') | hash('sha256') | to_uuid }}"
consul_agent_token: "{{ (consul_acl_seed ~ ' agent ' ~ inventory_hostname) | hash('sha256') | to_uuid }}"
consul_definitions_token: "{{ (consul_acl_seed ~ ' registration ' ~ inventory_hostname) | hash('sha256') | to_uuid }}"
consul_dns_token: "{{ (consul_acl_seed ~ ' dns') | hash('sha256') | to_uuid }}"
consul_services_token: "{{ (consul_acl_seed ~ ' services') | hash('sha256') | to_uuid }}"

# The token that the cluster accepts. It differs from the management token only while the seed is replaced.
consul_authority_token: "{{ consul_management_token }}"

# Tokens exist from stage 2 on.
consul_headers:
  X-Consul-Token: "{{ consul_management_token if consul_stage | default(3) | int >= 2 and consul_secure | bool else '' }}"

# Identifies the seed in the descriptions of tokens, without revealing it.
consul_seed_id: "{{ ((consul_acl_seed ~ ' seed') | hash('sha256'))[:8] }}"

# Each of these tokens has the policy of the same name. In addition, each node has the tokens "agent NODE" and
# "registration NODE".
consul_policy_tokens: >-
  {{ ['management', 'operator', 'dns', 'services', 'monitoring']
     + (['cluster-store'] if docker_cluster_store | default('') else []) }}
consul_token_names: "{{ consul_policy_tokens + ['agent', 'registration'] | product(consul_nodes) | map('join', ' ') | list }}"

consul_policies:
  dns: |
    node_prefix "" { policy = "read" }
    service_prefix "" { policy = "read" }
    query_prefix "" { policy = "read" }
  services: |
    service_prefix "" { policy = "write" }
    node_prefix "" { policy = "read" }
  registration: |
    agent_prefix "" { policy = "read" }
    node_prefix "" { policy = "read" }
    service_prefix "" { policy = "write" }
  cluster-store: |
    key_prefix "docker/" { policy = "write" }
    session_prefix "" { policy = "write" }
    node_prefix "" { policy = "read" }
  monitoring: |
    agent_prefix "" { policy = "read" }
    node_prefix "" { policy = "read" }
    service_prefix "" { policy = "read" }
  operator: |
    operator = "write"
    keyring = "write"
    agent_prefix "" { policy = "write" }
    event_prefix "" { policy = "write" }
    key_prefix "" { policy = "write" }
    node_prefix "" { policy = "write" }
    query_prefix "" { policy = "write" }
    service_prefix "" {
      policy = "write"
      intentions = "write"
    }
    session_prefix "" { policy = "write" }

# The address at which other nodes reach this one.
consul_address: >-
  {{ cluster_address | default(ansible_host | default((ansible_facts['default_ipv4'] | default({})).address)) }}

# Before ansible-core 2.18, `delay` takes only whole seconds.
consul_retries_per_second: "{{ 5 if (ansible_version.major, ansible_version.minor) >= (2, 18) else 1 }}"
consul_seconds_per_retry: "{{ 0.2 if consul_retries_per_second | int == 5 else 1 }}"
