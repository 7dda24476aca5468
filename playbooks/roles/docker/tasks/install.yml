---
# `provision status` shows this file. It is written first, so that an interruption cannot hide the fallback.
- name: Record that the distribution's package replaces Docker's
  ansible.builtin.copy:
    content: "{{ docker_fallback_warning }}\n"
    dest: /etc/docker/provision-fallback
    owner: root
    group: root
    mode: "0644"
  when: docker_is_fallback | bool

- name: Remove a repository that an interrupted run has added
  ansible.builtin.file:
    path: "{{ item }}"
    state: absent
  loop: "{{ docker_own_entries if docker_is_fallback | bool else [] }}"

- name: Fetch the package lists if something is missing
  vars:
    docker_lacks_packages: >-
      {{ (docker_packages_of_source[docker_chosen_source] + docker_extra_packages)
         | difference(docker_origin.stdout | regex_findall('(?m)^has (.+)')) | length > 0 }}
  block:
    - name: Add Docker's repository
      ansible.builtin.include_tasks: repository.yml
      when:
        - docker_adds_repository | bool
        - docker_lacks_packages | bool or 'current' not in docker_origin.stdout_lines or docker_own_entries | length > 1

    - name: Update the package lists
      ansible.builtin.apt:
        update_cache: true
        lock_timeout: 600
      changed_when: false
      when: not docker_adds_repository | bool and docker_lacks_packages | bool

# Check mode does not fetch the package lists, so it cannot know the versions.
- name: Select the version
  when:
    - not ansible_check_mode
    - docker_installed_version == '0' or docker_engine_package not in docker_present_packages
    - docker_installed_version != '0' or docker_preferred_version | string | length > 0
  vars:
    # apt lists the newest version first. 28.1 selects 5:28.1.1-1, but not 5:28.10.0-1.
    docker_offered: "{{ docker_madison.stdout | regex_findall('(?m)\\| +(\\S+) \\|.* Packages$') }}"
    docker_selected: >-
      {{ docker_offered
         | select('match', '(\d+:)?' ~ docker_preferred_version | string | regex_escape ~ '(?![\d:])'
                  if docker_preferred_version else '')
         | first | default('') }}
    docker_numbers: "{{ docker_offered | map('regex_replace', docker_number_pattern, '\\1') | unique | list }}"
    docker_selected_number: "{{ docker_selected | regex_replace(docker_number_pattern, '\\1') }}"
    docker_number_pattern: '^(?:\d+:)?([\d.]*\d).*'
  block:
    - name: List the available versions
      ansible.builtin.command: apt-cache madison {{ docker_engine_package }}
      register: docker_madison
      changed_when: false

    - name: Check that the version is available
      ansible.builtin.assert:
        that: docker_selected | length > 0
        fail_msg: >-
          Docker {{ docker_version }} cannot be installed on {{ inventory_hostname }}: the newest versions of the package
          {{ docker_engine_package }} are {{ docker_numbers[:8] | join(', ') or 'missing' }}. Set docker_version to an
          available version, or set docker_source={{ 'docker-ce' if docker_chosen_source == 'distribution' else 'distribution' }}.
        quiet: true
      when: docker_wanted_version | length > 0 or docker_installed_version != '0'

    - name: Check that the installed Docker is not downgraded
      ansible.builtin.assert:
        that: docker_selected_number is version(docker_installed_version, '>=')
        fail_msg: >-
          docker_source={{ docker_source }} would downgrade Docker on {{ inventory_hostname }} from
          {{ docker_installed_version }} to {{ docker_selected_number }}, which may be unable to read its data. Set
          docker_source=auto to keep the installed Docker.
        quiet: true
      when: docker_installed_version != '0'

    - name: Install the selected version
      ansible.builtin.apt:
        name: "{{ docker_selected_packages }}"
        install_recommends: false
        policy_rc_d: "{{ omit if docker_start | bool else 101 }}"
        lock_timeout: 600
      when: docker_preferred_version | string | length > 0 and docker_selected | length > 0 and not docker_defers_packages | bool

- name: Install the packages
  ansible.builtin.apt:
    name: "{{ docker_packages_of_source[docker_chosen_source] + docker_extra_packages }}"
    install_recommends: false
    policy_rc_d: "{{ omit if docker_start | bool else 101 }}"
    lock_timeout: 600
  when: not (ansible_check_mode and docker_repository_added | default({}) is changed) and not docker_defers_packages | bool

- name: Forget an earlier fallback
  ansible.builtin.file:
    path: /etc/docker/provision-fallback
    state: absent
  when: (docker_source != 'auto' or docker_chosen_source == 'docker-ce') and not docker_defers_packages | bool
