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

# This also installs missing packages: since Debian 13, the client is a separate package.
- name: Upgrade Docker's packages # noqa: package-latest
  ansible.builtin.apt:
    name: "{{ docker_packages_of_source[docker_node_source] }}"
    state: latest
    install_recommends: false
    update_cache: true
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
