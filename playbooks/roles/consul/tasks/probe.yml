---
- name: Check whether the release can be downloaded
  ansible.builtin.uri:
    url: "{{ consul_release_url }}/{{ consul_chosen_version }}/{{ consul_hash_list }}"
    method: HEAD
    timeout: 10
  register: consul_probe
  until: consul_probe.status | default(-1) > 0 or consul_probe.attempts | default(1) >= 3
  retries: 3
  delay: 1
  failed_when: false
  check_mode: false

# If one host reaches the site, no host falls back, so that all get the same version. An error such as 503 passes, or
# lets the download fail.
- name: Refuse to replace the release with another version
  ansible.builtin.assert:
    that:
      - consul_chosen_source == 'auto'
      - consul_is_created_machine | bool
      - consul_release_url is match('https://releases[.]hashicorp[.]com/consul/*$')
      - consul_play_statuses is subset(consul_unreachable_statuses)
    fail_msg: >-
      Consul {{ consul_chosen_version }} cannot be installed on {{ inventory_hostname }}: {{ consul_probe_failure }}.
      {{ 'Request a version that exists there, or set' if consul_probe.status | default(-1) == 404 and not consul_follows_cluster | bool
         else 'Set' }} consul_release_url to a mirror that has it{{ consul_package_hint if consul_chosen_source == 'auto' else '' }}.
    quiet: true
  vars:
    consul_play_statuses: >-
      {{ ansible_play_hosts | map('extract', hostvars) | map(attribute='consul_probe.status', default=-1) | list }}
    consul_package_hint: ", or pass `-e consul_source=distribution` to install the distribution's old package"
  when: consul_probe.status | default(-1) in consul_unreachable_statuses + [401, 404]

- name: Choose the source of Consul
  ansible.builtin.set_fact:
    consul_chosen_source: "{{ 'distribution' if consul_probe.status | default(-1) in consul_unreachable_statuses else 'release' }}"

# `provision status` shows this file. It is written first, so that an interruption cannot hide the fallback.
- name: Fall back to Debian's package
  when: consul_chosen_source == 'distribution'
  block:
    - name: Create the folder for the reason of the fallback
      ansible.builtin.file:
        path: /var/lib/provision
        state: directory
        owner: root
        group: root
        mode: "0755"

    - name: Record the reason of the fallback
      ansible.builtin.copy:
        content: "{{ consul_probe_failure }}\n"
        dest: /var/lib/provision/consul-fallback
        owner: root
        group: root
        mode: "0644"
      when: not ansible_check_mode

    - name: Accept the version of the package
      ansible.builtin.set_fact:
        consul_chosen_version: ""
