---
# Secrets and configs cannot be changed, so new content creates a new version, and the service is updated to use it.
- name: Store the certificate's key in the swarm
  community.docker.docker_secret:
    name: "{{ registry_service }}-key"
    data: "{{ lookup('ansible.builtin.file', registry_tls_files ~ '/server-key.pem') }}"
    rolling_versions: true
  register: registry_key
  run_once: true
  no_log: true

- name: Store the certificate and the configuration in the swarm
  community.docker.docker_config:
    name: "{{ registry_service }}-{{ item.name }}"
    data: "{{ item.data }}"
    rolling_versions: true
  loop:
    - {name: certificate, data: "{{ lookup('ansible.builtin.file', registry_tls_files ~ '/server.pem') }}"}
    - {name: authority, data: "{{ lookup('ansible.builtin.file', registry_tls_files ~ '/ca.pem') }}"}
    - {name: configuration, data: "{{ lookup('ansible.builtin.template', registry_templates ~ '/registry.yml.j2') }}"}
  loop_control:
    label: "{{ item.name }}"
  register: registry_configs
  run_once: true

# The swarm knows the node by its host name, which may differ from its name in the inventory.
- name: Read the host name of the registry's node
  ansible.builtin.command: cat /proc/sys/kernel/hostname
  register: registry_host_name
  changed_when: false
  check_mode: false
  run_once: true
  delegate_to: "{{ registry_node }}"
  when: registry_node in groups['all']

- name: Run the registry
  community.docker.docker_swarm_service:
    name: "{{ registry_service }}"
    image: "{{ registry_image }}"
    # Naming the file bypasses the default configuration of version 3, which opens a debug port.
    args: [serve, /etc/docker/registry/config.yml]
    # Version 3 exports traces by default. Version 2 has none, and a new variable would restart it.
    env: "{{ omit if registry_image is search(':2([.][0-9.]+)?(@|$)') else {'OTEL_TRACES_EXPORTER': 'none'} }}"
    replicas: 1
    # The service needs no routing mesh, because it runs on one node. The mesh would need IPVS in the kernel.
    endpoint_mode: dnsrr
    publish:
      - {published_port: "{{ registry_port }}", target_port: 5000, mode: host}
    mounts:
      - {type: volume, source: "{{ registry_volume }}", target: /var/lib/registry}
    secrets:
      - {secret_name: "{{ registry_key.secret_name }}", filename: key.pem, mode: 256}  # 0400
    configs:
      - {config_name: "{{ registry_configs.results[0].config_name }}", filename: /etc/registry/certificate.pem}
      - {config_name: "{{ registry_configs.results[1].config_name }}", filename: /etc/registry/authority.pem}
      - {config_name: "{{ registry_configs.results[2].config_name }}", filename: /etc/docker/registry/config.yml}
    placement:
      constraints: ["node.hostname == {{ registry_host_name.stdout | default(registry_node) }}"]
    restart_config: {condition: any, delay: 5s}
  run_once: true
  when: not ansible_check_mode or registry_key.secret_name | default('', true) | length > 0

# After an update, the previous task still answers on the port for a moment.
- name: Wait until the registry runs with these settings
  ansible.builtin.uri:
    url: "http://localhost/tasks?filters={{ {'service': [registry_service], '_up-to-date': ['true']} | to_json | urlencode }}"
    unix_socket: /var/run/docker.sock
    use_proxy: false
  register: registry_tasks
  until: "'running' in registry_tasks.json | default([]) | map(attribute='Status.State')"
  retries: 120
  delay: 1
  failed_when: false
  run_once: true
  when: not ansible_check_mode

- name: Check that the registry has started
  ansible.builtin.assert:
    that: "'running' in registry_tasks.json | default([]) | map(attribute='Status.State')"
    fail_msg: >-
      The registry did not start with the image {{ registry_image }} on {{ registry_node }}. Its stored images are kept. Run
      `docker service ps --no-trunc {{ registry_service }}` on a manager to see why, or go back to the previous image.
    quiet: true
  run_once: true
  when: not ansible_check_mode

- name: Wait until the registry answers
  ansible.builtin.wait_for:
    host: "{{ registry_host }}"
    port: "{{ registry_port }}"
    timeout: 120
  run_once: true
  when: not ansible_check_mode
