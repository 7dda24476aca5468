---
# Docker is upgraded from the source from which it was installed.
- name: Find out where Docker comes from
  ansible.builtin.import_tasks: origin.yml

- name: Check that Docker was installed as a package
  ansible.builtin.assert:
    that: docker_present_packages | intersect(['docker.io', 'docker-ce']) | length > 0
    fail_msg: >-
      Neither the package docker.io nor docker-ce is installed on {{ inventory_hostname }}. Nothing was changed. Upgrade
      Docker in the way in which it was installed.
    quiet: true

- name: Update the package lists
  ansible.builtin.apt:
    update_cache: true
    lock_timeout: 600
  changed_when: false

# Both ways also install missing packages: since Debian 13, the client is a separate package.
- name: Upgrade Docker's packages # noqa: package-latest
  ansible.builtin.apt:
    name: "{{ docker_packages_of_source[docker_node_source] }}"
    state: latest
    install_recommends: false
    lock_timeout: 600
  when: docker_wanted_version | length == 0

# provision/agent/cluster/upgrades.py selects the same version for the plan.
- name: Upgrade within docker_version
  when: docker_wanted_version | length > 0
  vars:
    # apt lists the newest version first. Those above its candidate are pinned away, and those below the installed one
    # are downgrades.
    docker_table: "{{ docker_policy.stdout | regex_findall('(?m)^ (?:[*]{3}| {3}) (\\S+) ') }}"
    docker_candidate: "{{ docker_policy.stdout | regex_findall('Candidate: (\\S+)') | first }}"
    docker_present: "{{ docker_policy.stdout | regex_findall('Installed: (\\S+)') | first }}"
    docker_newest_row: "{{ docker_table.index(docker_candidate) if docker_candidate in docker_table else 0 }}"
    docker_oldest_row: "{{ docker_table.index(docker_present) if docker_present in docker_table else docker_table | length }}"
    docker_selected: >-
      {{ docker_table[docker_newest_row | int : docker_oldest_row | int + 1]
         | select('match', '(\d+:)?' ~ docker_wanted_version | regex_escape ~ '(?![\d:])') | first | default('') }}
  block:
    - name: List the available versions
      ansible.builtin.command: >-
        env LC_ALL=C apt-cache policy {{ 'docker-ce' if docker_node_source == 'docker-ce' else 'docker.io' }}
      register: docker_policy
      changed_when: false
      check_mode: false

    - name: Check that an upgrade leads to docker_version
      ansible.builtin.assert:
        that: docker_selected | length > 0
        fail_msg: >-
          Docker on {{ inventory_hostname }} was not upgraded, because no upgrade leads from {{ docker_present }} to
          docker_version={{ docker_version }}. Change or remove docker_version; the newest version is {{ docker_candidate }}.
        quiet: true

    - name: Install the selected version
      ansible.builtin.apt:
        name: "{{ docker_selected_packages }}"
        install_recommends: false
        lock_timeout: 600

- name: Upgrade containerd and runc
  ansible.builtin.apt:
    name: [containerd, containerd.io, runc]
    state: latest
    only_upgrade: true
    install_recommends: false
    lock_timeout: 600

# A policy of the node (policy-rc.d) can prevent packages from restarting their services.
- name: Read the installed and the running version
  ansible.builtin.shell: >-
    v=$(dockerd --version); v=${v#Docker version }; echo "${v%%,*}";
    docker version --format '{{ '{{' }}.Server.Version{{ '}}' }}'
  register: docker_versions
  changed_when: false
  failed_when: false
  check_mode: false

- name: Restart Docker if it runs the old version
  ansible.builtin.include_tasks: restart.yml
  when: docker_versions.stdout_lines | unique | length > 1

- name: Wait until the node is back in the swarm
  community.docker.docker_host_info:
  register: docker_upgraded
  until: >-
    docker_upgraded is not failed
    and docker_upgraded.host_info.Swarm.LocalNodeState != 'pending'
    and 'leader' not in docker_upgraded.host_info.Swarm.Error
  retries: 120
  delay: 1
