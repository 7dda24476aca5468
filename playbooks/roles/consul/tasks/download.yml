---
# No server is trusted. A hash counts only if the user has given it, or if it is in a signed list.
- name: Download and check the release
  block:
    - name: Download the list of hashes and its signature
      ansible.builtin.get_url:
        url: "{{ consul_release_url }}/{{ consul_chosen_version }}/{{ item }}"
        dest: "{{ consul_download_directory }}/{{ item }}"
        force: true
        mode: "0644"
        timeout: 30
      loop: ["{{ consul_hash_list }}", "{{ consul_hash_list }}.sig"]
      register: consul_list_download
      until: consul_list_download is not failed or consul_list_download.status_code | default(0) == 404
      retries: 2
      delay: 3
      when: consul_zip not in consul_checksums

    - name: Verify the signature
      ansible.builtin.command:
        argv:
          - sh
          - -c
          - "{{ lookup('ansible.builtin.file', role_path ~ '/files/signed-hash') }}"
          - sh
          - "{{ consul_download_directory }}/{{ consul_hash_list }}"
          - "{{ consul_zip }}"
        stdin: "{{ consul_signing_key or lookup('ansible.builtin.file', role_path ~ '/files/hashicorp.asc') }}"
      register: consul_signed_hash
      changed_when: false
      when: consul_zip not in consul_checksums and not ansible_check_mode

    - name: Download and verify the archive
      ansible.builtin.get_url:
        url: "{{ consul_release_url }}/{{ consul_chosen_version }}/{{ consul_zip }}"
        checksum: "sha256:{{ consul_checksums[consul_zip] if consul_zip in consul_checksums else consul_signed_hash.stdout }}"
        dest: "{{ consul_download_directory }}/{{ consul_zip }}"
        mode: "0644"
        timeout: 30
      register: consul_download
      until: consul_download is not failed or consul_download.msg | default('') is search(consul_mismatch)
      retries: 2
      delay: 3
      when: consul_zip in consul_checksums or not ansible_check_mode
  rescue:
    - name: Report why the release cannot be used
      ansible.builtin.fail:
        msg: >-
          {{ consul_zip }} from {{ consul_shown_url }} cannot be installed on {{ inventory_hostname }}:
          {{ consul_reason | regex_replace('//[^/ ]*@', '//') | regex_replace('[.]$', '') }}.
          {{ 'Copy that file from HashiCorp to the mirror, or ' ~ consul_hash_hint if consul_lacks_file | bool
             else 'Use a mirror with the original files. If it is your own build, ' ~ consul_hash_hint if consul_is_refused | bool
             else 'Try again, or set consul_release_url to a mirror that has it' }}.
      vars:
        consul_failure: "{{ ansible_failed_result.results | default([]) | select('failed') | first | default(ansible_failed_result) }}"
        consul_lacks_file: "{{ consul_failure.item is defined and consul_failure.status_code | default(0) == 404 }}"
        consul_is_refused: "{{ consul_failure.rc is defined or consul_reason is search(consul_mismatch) }}"
        consul_reason: >-
          {{ consul_failure.item ~ ' does not exist' if consul_lacks_file | bool
             else consul_failure.stderr | default(consul_failure.msg | default(''), true) }}
        consul_hash_hint: "set `consul_checksums: {{ '{' ~ consul_zip }}: HASH}` to the archive's SHA-256 hash"
