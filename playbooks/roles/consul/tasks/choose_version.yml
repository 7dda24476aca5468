---
- name: Find out what the cluster runs
  ansible.builtin.set_fact:
    consul_cluster: >-
      {{ consul_remembered
         or ({'version': consul_newest_in_play, 'source': 'distribution' if consul_newest_in_play == consul_debian_version else 'release'}
             if consul_newest_in_play else {}) }}
    consul_requested: "{{ consul_file_version if consul_source == 'file' else consul_version | string }}"

# provision reports a request that its cluster does not follow, such as one that an upgrade has superseded.
- name: Decide whether the node follows the cluster
  ansible.builtin.set_fact:
    consul_follows_cluster: >-
      {{ consul_cluster | length > 0 and (
           not consul_requested and consul_source != 'file'
           or consul_remembered | length > 0 and (
             consul_source in ['auto', 'distribution']
             or consul_requested | length > 0
               and consul_requested | regex_replace(consul_suffix, '') is version(consul_cluster_number, '<')
               and (consul_source == 'release' or consul_cluster.upgraded | default(false)))) }}

# Only the source auto can still become the distribution, if the release cannot be downloaded.
- name: Choose the version and its source
  ansible.builtin.set_fact:
    consul_chosen_version: >-
      {{ consul_cluster.version if consul_follows_cluster | bool
         else consul_requested or (consul_default_version if consul_source in ['auto', 'release'] else '') }}
    consul_chosen_source: >-
      {{ consul_cluster.source if consul_follows_cluster | bool
         else 'release' if consul_source == 'auto' and consul_requested
         else consul_source }}

- name: Check whether an older Consul has an agent or data
  ansible.builtin.command:
    argv: [sh, -c, "{{ lookup('ansible.builtin.file', role_path ~ '/files/is-unused') }}", sh, "{{ consul_data_dir }}"]
  register: consul_use
  changed_when: false
  check_mode: false
  when:
    - consul_installed_version | length > 0 and consul_requested | length > 0
    - consul_chosen_source != 'distribution'
    - consul_chosen_number is version(consul_installed_version, '>')

- name: Decide whether to install the program
  ansible.builtin.set_fact:
    consul_needs_program: >-
      {{ not consul_installed_version or consul_use.stdout | default('') == 'unused'
         or not consul_follows_cluster | bool
           and (consul_chosen_source == 'file' or consul_installed_version != consul_chosen_number) }}

- name: Check that the version may be installed
  ansible.builtin.assert:
    that: not consul_obstacle
    fail_msg: >-
      Consul {{ consul_chosen_version }} cannot be installed on {{ inventory_hostname }}, because
      {{ 'it has' if consul_installed_version else 'the cluster has' }} {{ consul_old }}. {{ consul_obstacle }}
    quiet: true
  vars:
    consul_old: "{{ consul_installed_version or consul_cluster.version }}"
    consul_old_number: "{{ consul_installed_version or consul_cluster_number }}"
    # Releases that appeared after consul_release_series was written.
    consul_later_series: >-
      {{ [consul_chosen_number.split('.')[0]] | product(range([consul_chosen_number.split('.')[1] | int, 100] | min))
         | map('join', '.') | list }}
    consul_skipped: >-
      {{ (consul_release_series + consul_later_series) | unique | select('version', consul_old_number, '>')
         | select('version', consul_chosen_number | regex_replace('[.]\d+$', ''), '<') | list }}
    consul_obstacle: >-
      {{ 'An older version may be unable to read its data. Request ' ~ consul_old ~ ' or later.'
           if consul_chosen_number is version(consul_old_number, '<')
         else 'HashiCorp supports no upgrade that skips 1.10, or more than one release. These are in between: '
           ~ consul_skipped | join(', ') ~ '.' if consul_skipped | length > 1 or '1.10' in consul_skipped
         else 'Set consul_source to release to upgrade it.' if consul_source == 'auto' and consul_installed_version
         else '' }}
  any_errors_fatal: true
  when:
    - consul_needs_program | bool
    - consul_chosen_version | length > 0
    - consul_cluster | length > 0
    - consul_use.stdout | default('') != 'unused'
