---
- name: Install the programs that check and unpack the release
  ansible.builtin.apt:
    name: "{{ ['unzip'] if consul_zip in consul_checksums else ['unzip', 'gpgv'] }}"
    install_recommends: false
    update_cache: true
    cache_valid_time: 3600
    lock_timeout: 600

- name: Download the release
  ansible.builtin.import_tasks: download.yml

- name: Install the program
  ansible.builtin.unarchive:
    src: "{{ consul_download_directory }}/{{ consul_zip }}"
    dest: /usr/local/bin
    remote_src: true
    include: [consul]
    owner: root
    group: root
    mode: "0755"
  when: not ansible_check_mode
