---
- name: Install unzip
  ansible.builtin.apt:
    name: unzip
    install_recommends: false
    update_cache: true
    cache_valid_time: 3600
    lock_timeout: 600

- name: Download the release
  block:
    - name: Download and verify the archive
      ansible.builtin.get_url:
        url: "{{ consul_release_url }}/{{ consul_chosen_version }}/{{ consul_zip }}"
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
  rescue:
    - name: Report why the release cannot be used
      ansible.builtin.fail:
        msg: >-
          {{ consul_zip }} from {{ consul_shown_url }} cannot be installed on {{ inventory_hostname }}:
          {{ consul_reason | regex_replace('[.]$', '') }}.
          {{ 'If it is your own build, set `consul_checksums: {' ~ consul_zip ~ ': HASH}` to its SHA-256 hash.'
             if consul_reason is search('checksum is wrong|did not match')
             else 'Try again, or set consul_release_url to a mirror that has it.' }}
      vars:
        consul_reason: "{{ ansible_failed_result.msg | default('') | regex_replace('//[^/ ]*@', '//') }}"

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
