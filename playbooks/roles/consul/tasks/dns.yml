---
# dnsmasq asks Consul for *.consul and the node's own name servers for all other names. It listens on loopback
# for the node, and on Docker's bridge for containers, which get that address through docker_dns.
- name: Read the node's name servers
  ansible.builtin.slurp:
    src: /etc/resolv.conf
  register: consul_resolv

- name: Separate the name servers from the other settings
  ansible.builtin.set_fact:
    consul_resolvers: "{{ consul_resolv_lines | select('match', 'nameserver +[^ ]') | map('split') | map(attribute=1) | list }}"
    consul_resolv_others: "{{ consul_resolv_lines | reject('match', 'nameserver ') | list }}"
  vars:
    consul_resolv_lines: "{{ (consul_resolv.content | b64decode).splitlines() }}"

- name: Detect systemd-resolved
  ansible.builtin.set_fact:
    consul_uses_resolved: "{{ consul_resolvers == ['127.0.0.53'] }}"

# With systemd-resolved, /etc/resolv.conf does not contain the actual name servers.
- name: Read the configuration of systemd-resolved
  ansible.builtin.command: systemd-analyze cat-config systemd/resolved.conf
  register: consul_resolved_config
  changed_when: false
  check_mode: false
  when: consul_uses_resolved

- name: Save the node's name servers for dnsmasq
  ansible.builtin.copy:
    content: "{{ consul_resolvers | map('regex_replace', '^', 'nameserver ') | join('\n') }}\n"
    dest: /etc/dnsmasq.upstream
    owner: root
    group: root
    mode: "0644"
  when:
    - consul_resolvers != ['127.0.0.1']
    - not consul_uses_resolved

- name: Create dnsmasq's folder
  ansible.builtin.file:
    path: /etc/dnsmasq.d
    state: directory
    owner: root
    group: root
    mode: "0755"

# The role docker lets the name server of containers follow the bridge, whose address is not always the default.
- name: Read the name server of containers, if it is on a bridge of Docker
  ansible.builtin.command:
    argv: [python3, -Ic, "{{ lookup('ansible.builtin.file', role_path ~ '/files/bridge_name_server.py') }}"]
  register: consul_bridge
  changed_when: false
  failed_when: false
  check_mode: false
  when:
    - docker_checked is undefined and consul_dns_container_address == '172.17.0.1'
    - "'172.17.0.1' in docker_dns | default(['172.17.0.1']) and 'dns' not in docker_daemon_options | default({})"

# The configuration comes before the package, which otherwise listens on every address when it first starts.
- name: Configure dnsmasq
  ansible.builtin.copy:
    content: |
      # Written by role consul.
      bind-dynamic
      listen-address=127.0.0.1
      {% for address in [consul_dns_container_address, consul_bridge_address] | select | unique %}
      listen-address={{ address }}
      {% endfor %}
      resolv-file={{ '/run/systemd/resolve/resolv.conf' if consul_uses_resolved else '/etc/dnsmasq.upstream' }}
      {% for server in consul_resolved_servers if consul_uses_resolved %}
      server={{ server }}
      {% endfor %}
      server=/consul/127.0.0.1#8600
      no-negcache
    dest: /etc/dnsmasq.d/consul
    owner: root
    group: root
    mode: "0644"
  vars:
    consul_bridge_address: >-
      {{ (docker_checked.stdout | default('{}', true) | from_json).name_server | default(consul_bridge.stdout | default('')) }}
    # The name servers in the configuration of systemd-resolved, except the one that this role adds.
    consul_resolved_servers: >-
      {{ consul_resolved_config.stdout_lines | default([]) | select('match', 'DNS *=') | map('regex_replace', '^DNS *= *', '')
         | map('split') | flatten | map('regex_replace', '[#%].*$', '') | reject('equalto', '127.0.0.1') | unique | list }}

# apt would fetch its package lists even if the package is installed.
- name: Check whether dnsmasq is installed
  ansible.builtin.command: dpkg-query --status dnsmasq
  register: consul_dnsmasq_package
  changed_when: false
  failed_when: false
  check_mode: false

- name: Install dnsmasq
  ansible.builtin.apt:
    name: dnsmasq
    install_recommends: false
    cache_valid_time: "{{ omit if consul_dnsmasq_package.stdout is search('ok installed') else 3600 }}"
    lock_timeout: 600

# It is the node's only name server, and its package does not restart it after a crash.
- name: Let systemd restart dnsmasq
  ansible.builtin.copy:
    src: dnsmasq-restart.conf
    dest: /etc/systemd/system/dnsmasq.service.d/
    owner: root
    group: root
    mode: "0644"
    directory_mode: "0755"

- name: Start dnsmasq
  ansible.builtin.systemd_service:
    name: dnsmasq
    state: started
    enabled: true
    daemon_reload: true
  when: not ansible_check_mode or consul_dnsmasq_package.stdout is search('ok installed')

- name: List what changed since dnsmasq started
  ansible.builtin.command: find /etc/dnsmasq.d /etc/dnsmasq.upstream -cnewer /run/dnsmasq/dnsmasq.pid
  register: consul_dnsmasq_newer
  changed_when: false
  failed_when: false
  check_mode: false

- name: Restart dnsmasq if it is outdated
  ansible.builtin.systemd_service:
    name: dnsmasq
    state: restarted
  when: consul_dnsmasq_newer.stdout | length > 0

- name: Create the folder for systemd-resolved
  ansible.builtin.file:
    path: /etc/systemd/resolved.conf.d
    state: directory
    owner: root
    group: root
    mode: "0755"
  when: consul_uses_resolved

# systemd-resolved asks only one of its servers. The empty DNS= clears the servers that earlier files set.
- name: Let systemd-resolved ask dnsmasq
  ansible.builtin.copy:
    content: |
      [Resolve]
      DNS=
      DNS=127.0.0.1
      Domains=~consul
    dest: /etc/systemd/resolved.conf.d/zz-consul.conf
    owner: root
    group: root
    mode: "0644"
  register: consul_resolved
  when: consul_uses_resolved

# A handler would run too late, because the following tasks need the new DNS settings.
- name: Restart systemd-resolved # noqa: no-handler
  ansible.builtin.systemd_service:
    name: systemd-resolved
    state: restarted
  when: consul_resolved is changed

# This comes last, so that name resolution keeps working while dnsmasq is set up.
- name: Use dnsmasq as the node's resolver
  ansible.builtin.copy:
    content: "{{ (['nameserver 127.0.0.1'] + consul_resolv_others) | join('\n') }}\n"
    dest: /etc/resolv.conf
    owner: root
    group: root
    mode: "0644"
  when: not consul_uses_resolved
