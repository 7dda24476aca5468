---
- name: Check whether Docker's repository can be reached
  ansible.builtin.uri:
    url: "{{ docker_distribution_url }}/gpg"
    method: HEAD
    timeout: 10
  register: docker_probe
  until: docker_probe.status | default(-1) > 0 or docker_probe.attempts | default(1) >= 3
  retries: 3
  delay: 1
  failed_when: false
  check_mode: false
  when: not docker_known_source

# If one host reaches the repository, all hosts use it, so that they get the same version. An error such as 503 passes,
# or lets the download fail.
- name: Choose the source of Docker
  ansible.builtin.set_fact:
    docker_chosen_source: "{{ docker_known_source or ('docker-ce' if docker_answers else 'distribution') }}"
    docker_is_fallback: "{{ not docker_known_source and not docker_answers }}"
  vars:
    docker_answers: >-
      {{ ansible_play_hosts | map('extract', hostvars) | map(attribute='docker_probe.status', default=-1)
         | difference(docker_unreachable_statuses + docker_wrong_url_statuses) | length > 0 }}

- name: Check that the distribution's package may replace Docker's
  ansible.builtin.assert:
    that: not docker_obstacle
    fail_msg: >-
      Docker {{ docker_version ~ ' ' if docker_wanted_version else '' }}cannot be installed on {{ inventory_hostname }}:
      {{ docker_probe_failure }}. {{ docker_obstacle }} Set docker_repository_url to a working mirror, or pass
      `-e docker_source=distribution` to install the distribution's older package.
    quiet: true
  vars:
    docker_obstacle: >-
      {{ 'There is no repository at this URL.' if docker_probe.status | default(-1) in docker_wrong_url_statuses
         else 'A requested version is not taken from another source.' if docker_wanted_version
         else 'Other nodes already have Docker.' if docker_play_has_docker | bool
         else 'A requested mirror is not replaced by another source.' if docker_is_mirrored | bool
         else 'A server gets Docker from another source only on request.' if not docker_is_created_machine | bool
         else '' }}
  when: docker_is_fallback | bool

- name: Check that a server does not follow the cluster's fallback
  ansible.builtin.assert:
    that: docker_is_created_machine | bool
    fail_msg: >-
      Docker cannot be installed on {{ inventory_hostname }}, because the other nodes have the distribution's older
      package after a failed download. Run `provision up -e docker_source=distribution` to accept it, or
      `provision up -e docker_source=docker-ce` to replace it.
    quiet: true
  when:
    - docker_cluster_fallback | default('') | length > 0
    - docker_source == 'auto' and docker_chosen_source == 'distribution' and not docker_node_source

# The repository may still have packages for this release, so apt would install an old Engine without a word.
- name: Check that Docker still builds packages for the system
  ansible.builtin.assert:
    that: ansible_facts['distribution_release'] | default('') not in docker_dropped_releases
    fail_msg: >-
      Docker was not installed on {{ inventory_hostname }}, because Docker no longer builds packages for
      {{ ansible_facts['distribution'] }} {{ ansible_facts['distribution_release'] | default('') }}. Use a newer system. To
      accept an Engine without security updates, pass `-e docker_source=docker-ce` for Docker's last packages, or
      `-e docker_source=distribution` for the distribution's older one.
    quiet: true
  when:
    - docker_source == 'auto' and docker_chosen_source == 'docker-ce'
    - not docker_node_source and not docker_wanted_version

- name: Show the source of Docker
  ansible.builtin.debug:
    msg: >-
      {{ 'warning: ' ~ docker_fallback_warning if docker_is_fallback | bool
         else 'Docker from the repository in ' ~ docker_other_entries | first
           if docker_chosen_source == 'docker-ce' and docker_other_entries
         else 'Docker from ' ~ ('the distribution' if docker_chosen_source == 'distribution' else docker_shown_url)
           ~ ': ' ~ docker_reason }}
  when: not (docker_is_fallback | bool and provision_reports_fallbacks | default(false))
  vars:
    docker_reason: >-
      {{ 'as set by docker_source' if docker_source != 'auto'
         else 'its packages are installed in part' if docker_node_source
         else 'as on the other nodes' if docker_known_source
         else docker_shown_url ~ ' answers' }}
