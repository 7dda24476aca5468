---
- name: Read the installed version of Docker
  ansible.builtin.command: dockerd --version
  register: docker_version_output
  changed_when: false
  failed_when: false
  check_mode: false

- name: Check whether Docker was built with Consul's library
  ansible.builtin.shell: grep -qa libkv/store/consul "$(command -v dockerd)"
  register: docker_store_library
  changed_when: false
  failed_when: false
  check_mode: false

- name: Read the node's swarm state
  ansible.builtin.command: docker info --format {{ '{{' }}.Swarm.LocalNodeState{{ '}}' }}
  register: docker_store_swarm
  changed_when: false
  failed_when: false
  check_mode: false

- name: Check that this version of Docker supports a cluster store
  ansible.builtin.assert:
    that: docker_version_output.rc != 0 or docker_installed_version is version('23', '<')
    fail_msg: >-
      docker_cluster_store needs Docker 20.10 or older, not {{ docker_installed_version }}. Nothing was changed.
      Remove it from the inventory, and use the overlay networks of a swarm.
    quiet: true

- name: Check that Docker can use Consul as its cluster store
  ansible.builtin.assert:
    that: docker_version_output.rc != 0 or docker_cluster_store is not match('consul:') or docker_store_library.rc != 1
    fail_msg: >-
      docker_cluster_store cannot use Consul, because this Docker {{ docker_installed_version }} was built without
      support for it. Nothing was changed. Install Docker 20.10 from Debian 11 or from Docker's repository.
    quiet: true

- name: Check that the node is not in a swarm
  ansible.builtin.assert:
    that: docker_version_output.rc != 0 or docker_store_swarm.stdout | default('') in ['inactive', '']
    fail_msg: >-
      docker_cluster_store excludes swarm mode, and {{ inventory_hostname }} is in a swarm. Nothing was changed.
      Run `docker swarm leave` on it first.
    quiet: true
