---
- name: Check whether Docker's repository can be reached
  ansible.builtin.uri:
    url: "{{ docker_repository_url }}/{{ ansible_facts['distribution'] | lower }}/gpg"
    method: HEAD
    timeout: 5
  register: docker_probe
  failed_when: false
  check_mode: false
  run_once: true
  when: docker_source == 'auto'

- name: Choose the source of Docker
  ansible.builtin.set_fact:
    docker_chosen_source: >-
      {{ docker_source if docker_source != 'auto'
         else 'docker-ce' if docker_probe.status | default(-1) == 200
         else 'distribution' }}

- name: Show the source of Docker
  ansible.builtin.debug:
    msg: >-
      Docker from {{ 'the distribution' if docker_chosen_source == 'distribution' else docker_repository_url }}:
      {{ 'as set by docker_source' if docker_source != 'auto'
         else docker_repository_url ~ ' answers' if docker_chosen_source == 'docker-ce'
         else docker_repository_url ~ ' cannot be reached' }}

- name: Add Docker's repository
  when: docker_chosen_source == 'docker-ce'
  block:
    - name: Download the repository's key
      ansible.builtin.get_url:
        url: "{{ docker_repository_url }}/{{ ansible_facts['distribution'] | lower }}/gpg"
        dest: /usr/share/keyrings/docker.asc
        owner: root
        group: root
        mode: "0644"

    - name: Add the repository
      ansible.builtin.copy:
        content: |
          Types: deb
          URIs: {{ docker_repository_url }}/{{ ansible_facts['distribution'] | lower }}
          Suites: {{ ansible_facts['distribution_release'] }}
          Components: stable
          Signed-By: /usr/share/keyrings/docker.asc
        dest: /etc/apt/sources.list.d/docker.sources
        owner: root
        group: root
        mode: "0644"

# The * lets apt match a version by its prefix. Versions of Docker's own packages begin with "5:".
- name: Install the selected version
  ansible.builtin.apt:
    name: "{{ docker_packages_of_source[docker_chosen_source] | map('regex_replace', '^(docker.*)', docker_pinned) | list }}"
    install_recommends: false
    update_cache: true
    policy_rc_d: "{{ omit if docker_start | bool else 101 }}"
  vars:
    docker_pinned: '\1={{ "5:" if docker_chosen_source == "docker-ce" else "" }}{{ docker_version }}*'
  when:
    - docker_version | string | length > 0
    - docker_version_output.rc != 0

- name: Install the packages
  ansible.builtin.apt:
    name: "{{ docker_packages_of_source[docker_chosen_source] + docker_extra_packages }}"
    install_recommends: false
    update_cache: true
    policy_rc_d: "{{ omit if docker_start | bool else 101 }}"
