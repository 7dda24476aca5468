---
- name: Update the package lists
  ansible.builtin.apt:
    update_cache: true
    cache_valid_time: 3600
    lock_timeout: 600
  changed_when: false

- name: Check whether a package is available or installed
  ansible.builtin.command: apt-cache show consul
  register: consul_package
  changed_when: false
  failed_when: false
  check_mode: false

# `apt-cache show` prints a file name for an available package, and a status for an installed one.
- name: Decide whether the distribution has the package
  ansible.builtin.set_fact:
    consul_package_exists: "{{ consul_package.stdout is search('Filename: | ok installed') }}"

- name: Check that the package has the requested version
  ansible.builtin.assert:
    that: consul_chosen_number == consul_package_version
    fail_msg: >-
      Consul {{ consul_chosen_version }} cannot be installed on {{ inventory_hostname }}, because the package has
      {{ consul_package_version }}. Set consul_source to release, or remove consul_version.
    quiet: true
  vars:
    consul_package_version: >-
      {{ consul_package.stdout | regex_findall('(?m)^Version: ([0-9.]*[0-9])') | first if consul_package_exists
         else consul_debian_version }}
  when: consul_chosen_version | length > 0

- name: Install the package
  ansible.builtin.apt:
    name: consul
    install_recommends: false
    lock_timeout: 600
  when: consul_package_exists

- name: Install the package of Debian bullseye
  when: not consul_package_exists
  block:
    - name: Check that the node runs Debian
      ansible.builtin.assert:
        that: ansible_facts['distribution'] == 'Debian'
        fail_msg: >-
          {{ ansible_facts['distribution'] }} has no consul package, and apt on this node uses no Debian mirror that has one.
          Set consul_release_url to a mirror of HashiCorp's releases, or set consul_file and consul_source: file
        quiet: true
      changed_when: ansible_check_mode  # reports the installation, which check mode skips

    # apt gets separate sources and lists, so that no other package ever comes from bullseye.
    - name: Download the package
      ansible.builtin.shell:
        cmd: |
          set -euo pipefail
          archive=$(cat)
          folder=/var/cache/consul-package
          options="-o Dir::Etc::SourceList=$folder/sources.list -o Dir::Etc::SourceParts=-"
          options="$options -o Dir::State::Lists=$folder/lists -o Dir::Cache=$folder"
          sources() { apt-get indextargets --format '$(REPO_URI)' "$@" | awk '!seen[$0]++'; }
          mirrors=$(sources 'Origin: Debian' 'Label: Debian')
          # A mirror that republishes Debian, as aptly does, can have another origin.
          mirrors=${mirrors:-$(sources 'Component: main')}
          for mirror in $mirrors ${archive:+"${archive%/}/debian"}; do
            rm -rf $folder
            mkdir -p $folder/lists/partial
            cd $folder
            echo "deb [check-valid-until=no] $mirror bullseye main" > sources.list
            apt-get $options -o Acquire::GzipIndexes=false -o pkgCacheFile::Generate=false \
              -o APT::Update::Error-Mode=any update || continue
            # Keep only Consul in the verified list, because apt takes seconds to index all packages.
            sed -i -n '/^Package: consul$/,/^$/p' lists/*_Packages || continue
            apt-get $options download consul || continue
            exec mv consul_*.deb consul.deb
          done
          rm -rf $folder
          echo "Cannot download the Consul package of Debian 11. Set PROVISION_DEBIAN_ARCHIVE" \
            "to the URL of the Debian archive, or set consul_file and consul_source: file" >&2
          exit 1
        executable: /bin/bash
        stdin: "{{ lookup('env', 'PROVISION_DEBIAN_ARCHIVE') }}"
      changed_when: true

    - name: Install the downloaded package
      ansible.builtin.apt:
        deb: /var/cache/consul-package/consul.deb
        install_recommends: false
        lock_timeout: 600
      when: not ansible_check_mode

    - name: Remove the download
      ansible.builtin.file:
        path: /var/cache/consul-package
        state: absent
