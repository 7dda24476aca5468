---
- name: Update the package lists
  ansible.builtin.apt:
    update_cache: true
    cache_valid_time: 3600
  changed_when: false

- name: Check whether a package is available or installed
  ansible.builtin.command: apt-cache show consul
  register: consul_package
  changed_when: false
  failed_when: false
  check_mode: false

- name: Add Debian bullseye for this one package
  when: not consul_package_exists
  block:
    # The node may use any mirror.
    - name: Read the node's mirror from apt # noqa: command-instead-of-module
      ansible.builtin.command: >-
        apt-get indextargets --format '$(COMPONENT) $(REPO_URI)' 'Identifier: Packages'
      register: consul_mirrors
      changed_when: false
      check_mode: false

    - name: Check that apt uses a Debian mirror
      ansible.builtin.assert:
        that:
          - ansible_facts['distribution'] == 'Debian'
          - consul_mirrors.stdout_lines | select('match', '^main ') | list | length > 0
        fail_msg: >-
          {{ ansible_facts['distribution'] }} has no consul package, and apt on this node uses no Debian mirror that has one.
          Set consul_release_url to a mirror of HashiCorp's releases, or set consul_file and consul_source: file
        quiet: true

    - name: Allow only Consul from bullseye
      ansible.builtin.copy:
        content: |
          Package: *
          Pin: release n=bullseye
          Pin-Priority: -1

          Package: consul
          Pin: release n=bullseye
          Pin-Priority: 500
        dest: /etc/apt/preferences.d/consul
        owner: root
        group: root
        mode: "0644"

    - name: Add bullseye
      ansible.builtin.copy:
        content: "deb {{ (consul_mirrors.stdout_lines | select('match', '^main ') | first).split() | last }} bullseye main\n"
        dest: /etc/apt/sources.list.d/consul.list
        owner: root
        group: root
        mode: "0644"

    # The apt module cannot update a single list. apt's cache would contain only this list, so it is not built.
    - name: Update bullseye's package list # noqa: command-instead-of-module
      ansible.builtin.command: >-
        apt-get update -o Dir::Etc::SourceList=sources.list.d/consul.list
        -o Dir::Etc::SourceParts=- -o APT::Get::List-Cleanup=0 -o pkgCacheFile::Generate=0
      changed_when: true

- name: Install the package
  ansible.builtin.apt:
    name: consul
    install_recommends: false
  when: not ansible_check_mode or consul_package_exists

# Every later `apt-get update` would take twice as long, and fail when mirrors no longer have bullseye.
- name: Remove bullseye
  ansible.builtin.file:
    path: "{{ item }}"
    state: absent
  loop:
    - /etc/apt/sources.list.d/consul.list
    - /etc/apt/preferences.d/consul
  when: not consul_package_exists
