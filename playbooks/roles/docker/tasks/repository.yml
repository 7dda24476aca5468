---
- name: Add Docker's repository
  block:
    - name: Create the folder for the repository's key
      ansible.builtin.file:
        path: "{{ docker_key_file | dirname }}"
        state: directory
        mode: "0755"

    - name: Download the repository's key
      ansible.builtin.get_url:
        url: "{{ docker_distribution_url }}/gpg"
        dest: "{{ docker_key_file }}"
        owner: root
        group: root
        mode: "0644"
      register: docker_key
      until: docker_key is not failed or docker_key.status_code | default(-1) in docker_wrong_url_statuses
      retries: 2
      delay: 1

    - name: Remove the entry of an earlier release
      ansible.builtin.file:
        path: "{{ item }}"
        state: absent
      loop: "{{ docker_own_entries | difference([docker_sources_file]) }}"

    - name: Add the repository
      ansible.builtin.copy:
        content: |
          Types: deb
          URIs: {{ docker_public_url }}
          Suites: {{ ansible_facts['distribution_release'] }}
          Components: stable
          Signed-By: {{ docker_key_file }}
        dest: "{{ docker_sources_file }}"
        owner: root
        group: root
        mode: "0644"
      register: docker_repository_added

    - name: Read the repository
      ansible.builtin.apt:
        update_cache: true
        update_cache_retries: 2
        lock_timeout: 600
      changed_when: false
  rescue:
    # An entry that does not work would make `apt-get update` fail for everybody.
    - name: Remove the repository
      ansible.builtin.file:
        path: "{{ docker_sources_file }}"
        state: absent
      when: docker_node_source != 'docker-ce'

    - name: Report that apt is busy
      ansible.builtin.fail:
        msg: "{{ ansible_failed_result.msg }}"
      when: "'Could not get lock' in ansible_failed_result.msg | default('')"

    - name: Report why the repository cannot be used
      ansible.builtin.fail:
        msg: >-
          Docker's repository {{ docker_shown_url }} cannot be used on {{ inventory_hostname }}:
          {{ ansible_failed_result.msg | default('') | regex_replace('[.]$', '') }}. Set docker_repository_url to a mirror that has
          packages for {{ ansible_facts['distribution_release'] }}, or set docker_source=distribution.
