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
