---
- name: Check the requested version
  ansible.builtin.assert:
    that: consul_version | string is match('^(\d+\.\d+\.\d+([+-][A-Za-z0-9.+-]+)?)?$')
    fail_msg: "'{{ consul_version }}' is not a version of Consul. Set consul_version to three numbers, such as 1.22.7."
    quiet: true

- name: Read the version of the file
  ansible.builtin.include_tasks: file.yml
  vars:
    consul_chosen_file: "{{ consul_file }}"
  when: consul_source == 'file'

- name: Choose the version of Consul
  ansible.builtin.import_tasks: choose_version.yml

- name: Check that a server does not follow the cluster's fallback
  ansible.builtin.assert:
    that: consul_is_created_machine | bool
    fail_msg: >-
      Consul cannot be installed on {{ inventory_hostname }}, because the other nodes have Debian's old package after a
      failed download. Run `provision up -e consul_source=distribution` to accept it; `provision status` names the upgrades.
    quiet: true
  when:
    - consul_cluster.fallback | default('') | length > 0
    - consul_source == 'auto' and consul_chosen_source == 'distribution' and consul_needs_program | bool

- name: Check that the release can be downloaded
  ansible.builtin.include_tasks: probe.yml
  when:
    - consul_chosen_source in ['auto', 'release']
    - consul_needs_program | bool

- name: Show the source of Consul
  ansible.builtin.debug:
    msg: >-
      Consul from {{ consul_chosen_source }}:
      {{ consul_probe_failure if consul_is_fallback | bool
         else consul_shown_url ~ ' has ' ~ consul_chosen_version if consul_chosen_source == 'release'
         else consul_chosen_version ~ ', as on the other nodes' if consul_follows_cluster | bool
         else 'as set by consul_source' }}
  vars:
    consul_is_fallback: "{{ consul_source == 'auto' and consul_chosen_source == 'distribution' and not consul_cluster }}"
  when:
    - consul_needs_program | bool and (not consul_installed_version or consul_installed_version != consul_chosen_version)
    - not (consul_is_fallback | bool and provision_reports_fallbacks | default(false))

- name: Install from a release
  ansible.builtin.include_tasks: release.yml
  when: consul_needs_program | bool and consul_chosen_source == 'release'

- name: Install from a file
  when: consul_needs_program | bool and consul_chosen_source == 'file'
  block:
    - name: Copy the file from which the other nodes got Consul
      ansible.builtin.include_tasks: file.yml
      vars:
        consul_chosen_file: "{{ consul_cluster.file }}"
      when: consul_follows_cluster | bool

    - name: Install the program
      ansible.builtin.copy:
        src: "{{ consul_staging_directory }}/consul"
        remote_src: true
        dest: /usr/local/bin/consul
        owner: root
        group: root
        mode: "0755"
      when: consul_file_version | length > 0

- name: Install from the distribution
  ansible.builtin.include_tasks: distribution.yml
  when: consul_needs_program | bool and consul_chosen_source == 'distribution'

- name: Forget a fallback that has been accepted
  ansible.builtin.file:
    path: /var/lib/provision/consul-fallback
    state: absent
  when: consul_source == 'distribution'

- name: Read the installed version again
  ansible.builtin.include_tasks: version.yml
  when: consul_needs_program | bool

- name: Check that the chosen version is installed
  ansible.builtin.assert:
    that: consul_installed_version == consul_chosen_number
    fail_msg: >-
      {{ inventory_hostname }} has Consul {{ consul_installed_version or 'that does not start' }} instead of
      {{ consul_chosen_version }}. Check that the source offers this version, and that no other consul is in the PATH.
    quiet: true
  when: consul_needs_program | bool and consul_chosen_version | length > 0 and not ansible_check_mode
