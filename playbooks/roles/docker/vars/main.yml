---
docker_templates: "{{ role_path }}/templates"

# "Docker version 20.10.24+dfsg1, build 297e128" becomes "20.10.24". Without Docker, the version is "0".
docker_installed_version: >-
  {{ docker_version_output.stdout | regex_replace('^Docker version ([0-9.]+).*$', '\1')
     if docker_version_output.stdout | default('') else '0' }}

# Since Debian 13, the client has its own package. Debian unstable has no version number.
docker_packages_of_source:
  distribution: >-
    {{ ['docker.io', 'docker-cli']
       if ansible_facts['distribution'] == 'Debian'
       and ansible_facts['distribution_major_version'] | int(99) >= 13
       else ['docker.io'] }}
  docker-ce: [docker-ce, docker-ce-cli, containerd.io]

# Supported releases for which Docker builds no new packages.
docker_dropped_releases: [bullseye]

docker_engine_package: "{{ 'docker-ce' if docker_chosen_source == 'docker-ce' else 'docker.io' }}"
docker_wanted_version: "{{ docker_version | string | regex_replace('[.*]+$', '') }}"
docker_has_wanted_version: >-
  {{ (docker_installed_version ~ '.').startswith(docker_wanted_version | regex_replace('^[0-9]+:|[^0-9.].*', '') ~ '.') }}

# The packages of the source, with the Engine and its client at the version that a task has selected.
docker_selected_packages: >-
  {{ docker_packages_of_source[docker_chosen_source | default(docker_node_source)]
     | map('regex_replace', '^(docker[.]io|docker-ce|docker(?:-ce)?-cli)$', '\1=' ~ docker_selected) | list }}

# The cluster's version is only a preference, because a newer system may have no packages of it.
docker_preferred_version: >-
  {{ docker_wanted_version
     or (docker_cluster_version | string if docker_chosen_source == 'docker-ce' and docker_installed_version == '0' else '') }}

# The results of origin.yml: installed packages, and apt's files with Docker's repository from this role and from others.
docker_present_packages: "{{ docker_origin.stdout | regex_findall('(?m)^package (.+)') }}"
docker_own_entries: "{{ docker_origin.stdout | regex_findall('(?m)^own (.+)') }}"
docker_other_entries: "{{ docker_origin.stdout | regex_findall('(?m)^other (.+)') }}"
docker_node_source: >-
  {{ 'distribution' if 'docker.io' in docker_present_packages else 'docker-ce' if docker_present_packages else '' }}

# The source if it does not depend on a probe, or "".
docker_known_source: >-
  {{ docker_source if docker_source != 'auto'
     else docker_node_source or ('docker-ce' if docker_other_entries else '') or docker_cluster_source
     or ('docker-ce' if 'package docker-ce' in docker_play_origins
         else 'distribution' if 'package docker.io' in docker_play_origins
         else 'docker-ce' if docker_play_origins | select('match', 'other ') | list else '') }}
docker_play_origins: >-
  {{ ansible_play_hosts | map('extract', hostvars) | map(attribute='docker_origin.stdout_lines', default=[]) | flatten }}
docker_play_has_docker: >-
  {{ 0 in ansible_play_hosts | map('extract', hostvars) | map(attribute='docker_version_output.rc', default=1) }}

docker_distribution_url: "{{ docker_repository_url | regex_replace('/+$', '') }}/{{ ansible_facts['distribution'] | lower }}"
docker_public_url: "{{ docker_distribution_url | regex_replace('//[^/]*@', '//') }}"
docker_credentials: "{{ docker_repository_url | regex_findall('^[^/]*//([^/]*)@') | first | default('') }}"
docker_shown_url: "{{ docker_repository_url | regex_replace('//[^/]*@', '//') }}"
docker_is_mirrored: "{{ docker_repository_url is not match('https://download[.]docker[.]com/linux/*$') }}"
docker_sources_file: /etc/apt/sources.list.d/provision-docker.sources
docker_adds_repository: "{{ docker_chosen_source == 'docker-ce' and not docker_other_entries }}"

# Docker's script and documentation use the second path. With the same path, an entry that they add later does not
# conflict with the role's. A mirror may have another key, which must not replace Docker's.
docker_key_file: "{{ '/usr/share/keyrings/docker.asc' if docker_is_mirrored | bool else '/etc/apt/keyrings/docker.asc' }}"

# "HOST/PATH SUITE" of the entries that count as Docker's repository. Unless a mirror is set, any mirror counts.
docker_entry_pattern: >-
  {{ (docker_distribution_url | regex_replace('^[^/]*//([^/]*@)?', '') | regex_escape
      if docker_is_mirrored | bool else '.*docker.*/linux/' ~ ansible_facts['distribution'] | lower)
     ~ ' ' ~ ansible_facts['distribution_release'] }}

# Only a machine that provision has created may fall back to the distribution's package. provision lists them.
docker_is_created_machine: "{{ inventory_hostname in provision_created_machines | default([]) }}"

# -1 stands for no answer. A proxy that blocks a site answers with 403 or 407. provision/cluster/commands/bake.py agrees.
docker_unreachable_statuses: [-1, 403, 407]
docker_wrong_url_statuses: [401, 404, 410]
docker_probe_failure: >-
  {{ docker_public_url }}/gpg
  {{ 'answers with HTTP status ' ~ docker_probe.status if docker_probe.status | default(-1) > 0
     else 'cannot be reached (' ~ docker_probe.msg | default('') | regex_replace('^.*Request failed: ', '') ~ ')' }}
docker_fallback_warning: Docker comes from the distribution and may be old, because {{ docker_probe_failure }}

# The files that Docker reads when it starts. If one of them has changed since then, Docker has to restart.
docker_configuration:
  - /etc/docker/daemon.json
  - /etc/docker/environment
  - /etc/docker/tls
  - /etc/systemd/system/docker.socket.d
  - /etc/systemd/system/docker.service.d

# With docker_write_later, a running Engine gets its files only in the run that restarts it and can put them back.
# Files with which it does not start would otherwise wait on all other nodes for their next reboot.
docker_defers_files: >-
  {{ docker_write_later | default(false) | bool and docker_start | bool
     and docker_comparison.is_running | default(false) and docker_comparison.files | length > 0 }}

docker_is_outdated: >-
  {{ docker_defers_files | bool or docker_outdated.rc == 0
     and (docker_outdated.stdout | length > 0 or docker_defers_packages | bool or (ansible_check_mode and docker_configured is changed)) }}

# Replacing the package stops Docker, so it waits for the run that may restart it.
docker_defers_packages: >-
  {{ not docker_restart | bool and docker_version_output.rc == 0 and docker_source != 'auto'
     and docker_engine_package not in docker_present_packages }}

# files/configure.py, with the modules that it imports before it.
docker_program:
  - python3
  - -ISc
  - "{{ lookup('ansible.builtin.file', role_path ~ '/files/start.py') }}"
docker_modules:
  - [daemon_json, "{{ lookup('ansible.builtin.file', role_path ~ '/files/daemon_json.py') }}"]
  - [node_files, "{{ lookup('ansible.builtin.file', role_path ~ '/files/node_files.py') }}"]
  - [engine_unit, "{{ lookup('ansible.builtin.file', role_path ~ '/files/engine_unit.py') }}"]
  - [bridge, "{{ lookup('ansible.builtin.file', role_path ~ '/files/bridge.py') }}"]
  - [conflicts, "{{ lookup('ansible.builtin.file', role_path ~ '/files/conflicts.py') }}"]
  - [configure, "{{ lookup('ansible.builtin.file', role_path ~ '/files/configure.py') }}"]

# The input and the output of that program. `provision plan` evaluates these variables too.
docker_request:
  wanted: "{{ lookup('ansible.builtin.template', docker_templates ~ '/daemon.json.j2') }}"
  options: "{{ docker_daemon_options }}"
  tls_port: "{{ docker_tls_port if docker_tls | bool else 0 }}"
  follows_bridge: "{{ consul_dns | default(false) | bool and 'dns' not in docker_daemon_options }}"
  has_cluster: "{{ cluster_no_proxy is defined }}"
  swarm: "{{ group_names | intersect(['swarm_managers', 'swarm_workers']) | length > 0 and not docker_cluster_store }}"
  files: >-
    {{ {} | combine(docker_port_files if docker_tls | bool else {})
          | combine(docker_certificate_files if docker_tls | bool and not docker_tls_keep | bool else {})
          | combine(docker_address_files if cluster_listen_address | default('') else {})
          | combine(docker_environment_files if docker_effective_environment else {}) }}
docker_comparison: "{{ docker_checked.stdout | from_json }}"

# The socket unit opens the port, and dockerd uses TLS on it. An option in the service's command line would not work
# with all packages, and `hosts` in daemon.json conflicts with that command line.
docker_port_files:
  /etc/systemd/system/docker.socket.d/tls.conf: "{{ lookup('ansible.builtin.template', docker_templates ~ '/docker-tls.conf.j2') }}"
docker_address_files:
  /etc/systemd/system/docker.service.d/cluster-address.conf: >-
    {{ lookup('ansible.builtin.template', docker_templates ~ '/docker-address.conf.j2') }}
docker_certificate_files:
  /etc/docker/tls/ca.pem: "{{ lookup('ansible.builtin.file', docker_tls_files ~ '/' ~ docker_tls_clients, rstrip=false) }}"
  /etc/docker/tls/cert.pem: "{{ lookup('ansible.builtin.file', docker_server_files ~ '.pem', rstrip=false) }}"
  /etc/docker/tls/key.pem: "{{ lookup('ansible.builtin.file', docker_server_files ~ '-key.pem', rstrip=false) }}"
docker_server_files: "{{ docker_tls_files }}/servers/{{ inventory_hostname }}"
docker_environment_files:
  /etc/docker/environment: "{{ lookup('ansible.builtin.template', docker_templates ~ '/docker-environment.j2') }}"
  /etc/systemd/system/docker.service.d/environment.conf: >-
    {{ lookup('ansible.builtin.template', docker_templates ~ '/docker-environment.conf.j2') }}

# Until Docker is installed, it is unknown whether it supports a cluster store.
docker_uses_cluster_store: "{{ docker_cluster_store | length > 0 and docker_installed_version != '0' }}"

docker_address: >-
  {{ cluster_address | default(ansible_host | default((ansible_facts['default_ipv4'] | default({})).address)) }}

# Traffic between the nodes must not go through a proxy. Otherwise managers cannot join each other.
docker_proxies: "{{ proxy_environment | default({}) | combine(docker_environment) }}"
docker_no_proxy: >-
  {{ [docker_proxies.NO_PROXY | default(''), docker_proxies.no_proxy | default(''),
      cluster_no_proxy | default('localhost,127.0.0.1')] | select | join(',') }}

# Docker reads the token for the cluster store from its environment. The role consul creates it, with write access to
# the keys below docker/.
docker_store_token: "{{ (consul_acl_seed | default('') ~ ' cluster-store') | hash('sha256') | to_uuid }}"
docker_effective_environment: >-
  {{ docker_proxies
     | combine({'NO_PROXY': docker_no_proxy} if docker_proxies | select('match', '(?i)https?_proxy') else {})
     | combine({'CONSUL_HTTP_TOKEN': docker_store_token}
               if docker_uses_cluster_store and consul_secure | default(true) | bool else {}) }}
