---
- name: Check whether Docker's repository can be reached
  ansible.builtin.uri:
    url: "{{ docker_distribution_url }}/gpg"
    method: HEAD
    timeout: 10
  register: docker_probe
  until: docker_probe.status | default(-1) in [200] + docker_wrong_url_statuses or docker_probe.attempts | default(1) >= 3
  retries: 3
  delay: 1
  failed_when: false
  check_mode: false
  when: not docker_known_source

# If one host reaches the repository, all hosts use it, so that they get the same version.
- name: Choose the source of Docker
  ansible.builtin.set_fact:
    docker_chosen_source: "{{ docker_known_source or ('docker-ce' if docker_answers else 'distribution') }}"
    docker_is_fallback: "{{ not docker_known_source and not docker_answers }}"
  vars:
    docker_answers: >-
      {{ 200 in ansible_play_hosts | map('extract', hostvars) | map(attribute='docker_probe.status', default=-1) }}

- name: Check that the distribution's package may replace Docker's
  ansible.builtin.assert:
    that: not docker_obstacle
    fail_msg: >-
      Docker {{ docker_version ~ ' ' if docker_wanted_version else '' }}cannot be installed on {{ inventory_hostname }}:
      {{ docker_probe_failure }}. {{ docker_obstacle }} Set docker_repository_url to a working mirror, or set
      docker_source=distribution.
    quiet: true
  vars:
    docker_obstacle: >-
      {{ 'There is no repository at this URL.' if docker_probe.status | default(-1) in docker_wrong_url_statuses
         else 'A requested version is not taken from another source.' if docker_wanted_version
         else 'Other nodes already have Docker.' if docker_play_has_docker | bool
         else '' }}
  when: docker_is_fallback | bool

- name: Show the source of Docker
  ansible.builtin.debug:
    msg: >-
      {{ 'warning: ' ~ docker_fallback_warning if docker_is_fallback | bool and docker_warn_of_fallback | bool
         else 'Docker from the repository in ' ~ docker_other_entries | first
           if docker_chosen_source == 'docker-ce' and docker_other_entries
         else 'Docker from ' ~ ('the distribution' if docker_chosen_source == 'distribution' else docker_shown_url)
           ~ ': ' ~ docker_reason }}
  when: not (docker_is_fallback | bool and provision_reports_fallbacks | default(false))
  vars:
    docker_reason: >-
      {{ 'as set by docker_source' if docker_source != 'auto'
         else docker_shown_url ~ ' is not available' if docker_is_fallback | bool
         else 'its packages are installed in part' if docker_node_source
         else 'as on the other nodes' if docker_known_source
         else docker_shown_url ~ ' answers' }}
