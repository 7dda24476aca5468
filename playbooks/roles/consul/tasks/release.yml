---
- name: Install unzip
  ansible.builtin.apt:
    name: unzip
    install_recommends: false
    update_cache: true
    cache_valid_time: 3600
    lock_timeout: 600

- name: Download the release
  ansible.builtin.get_url:
    url: "{{ consul_download_url }}/{{ consul_chosen_version }}/{{ consul_zip }}"
    checksum: "sha256:{{ consul_zip_checksum }}"
    dest: "/var/cache/{{ consul_zip }}"
    owner: root
    group: root
    mode: "0644"
    timeout: 30
  register: consul_download
  until: consul_download is not failed
  retries: 2
  delay: 3

- name: Compare a mirror's release with the pinned hash
  when:
    - consul_has_trusted_mirror | bool
    - consul_zip in consul_pinned_checksums
    - not consul_checksums.get(consul_zip)
    - not ansible_check_mode
  block:
    - name: Read the hash of the download
      ansible.builtin.stat:
        path: "/var/cache/{{ consul_zip }}"
        checksum_algorithm: sha256
      register: consul_downloaded

    - name: Warn about another build
      ansible.builtin.debug:
        msg: >-
          warning: {{ consul_zip }} from {{ consul_shown_url }} is not HashiCorp's file; if it is your own build, put its
          SHA-256 hash into `consul_checksums`: {{ consul_downloaded.stat.checksum }}
      when: consul_downloaded.stat.checksum != consul_pinned_checksums[consul_zip]

- name: Install the program
  ansible.builtin.unarchive:
    src: "/var/cache/{{ consul_zip }}"
    dest: /usr/local/bin
    remote_src: true
    include: [consul]
    owner: root
    group: root
    mode: "0755"
  when: not ansible_check_mode
