---
docker_templates: "{{ role_path }}/../../../templates"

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

# The files that Docker reads when it starts. If one of them has changed since then, Docker has to restart.
docker_configuration:
  - /etc/docker/daemon.json
  - /etc/docker/environment
  - /etc/docker/tls
  - /etc/systemd/system/docker.socket.d
  - /etc/systemd/system/docker.service.d

# Drop-in files for Docker's systemd units.
docker_unit_additions:
  - {unit: docker.socket, name: tls, wanted: "{{ docker_tls | bool }}"}
  - {unit: docker.service, name: environment, wanted: "{{ docker_effective_environment | length > 0 }}"}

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
