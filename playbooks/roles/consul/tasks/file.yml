---
# Only the program itself can tell its version, so it runs from another folder before it replaces the installed one.
- name: Create the folder for the new program
  ansible.builtin.file:
    path: "{{ consul_staging_directory }}"
    state: directory
    owner: root
    group: root
    mode: "0755"
  register: consul_staging

# apt would fetch its package lists even if the package is installed.
- name: Check whether unzip is installed
  ansible.builtin.command: dpkg-query --status unzip
  register: consul_unzip_package
  changed_when: false
  failed_when: false
  check_mode: false
  when: consul_chosen_file is search('\.zip$')

- name: Install unzip
  ansible.builtin.apt:
    name: unzip
    install_recommends: false
    update_cache: true
    cache_valid_time: 3600
    lock_timeout: 600
  when: consul_unzip_package is not skipped and consul_unzip_package.stdout is not search('ok installed')

- name: Unpack the new program
  ansible.builtin.unarchive:
    src: "{{ consul_chosen_file }}"
    dest: "{{ consul_staging_directory }}"
    include: [consul]
    owner: root
    group: root
    mode: "0755"
  register: consul_unpacked
  when:
    - consul_chosen_file is search('\.zip$')
    - not (ansible_check_mode and consul_staging is changed)

- name: Copy the new program
  ansible.builtin.copy:
    src: "{{ consul_chosen_file }}"
    dest: "{{ consul_staging_directory }}/consul"
    owner: root
    group: root
    mode: "0755"
  register: consul_copied
  when:
    - consul_chosen_file is not search('\.zip$')
    - not (ansible_check_mode and consul_staging is changed)

- name: Read the version of the new program
  ansible.builtin.command: "{{ consul_staging_directory }}/consul version"
  register: consul_file_output
  changed_when: false
  failed_when: false
  check_mode: false
  when: not (ansible_check_mode and (consul_staging is changed or consul_unpacked is changed or consul_copied is changed))

- name: Check the new program
  ansible.builtin.assert:
    that:
      - consul_file_version | length > 0
      - consul_chosen_file != consul_file or consul_version | string | regex_replace('[+-].*', '') in ['', consul_file_version]
    fail_msg: >-
      {{ consul_chosen_file }}
      {{ 'contains Consul ' ~ consul_file_version ~ ' instead of ' ~ consul_version ~ '. Use the file of that version.'
         if consul_file_version
         else 'is not a Consul that runs on ' ~ inventory_hostname ~ '. Use a release for Linux on '
           ~ ansible_facts['architecture'] ~ '.' }}
    quiet: true
  when: consul_file_output is not skipped
