---
- name: Check docker_tls_clients
  ansible.builtin.assert:
    that: docker_tls_clients is match('[A-Za-z0-9_-][A-Za-z0-9_.-]*$')
    fail_msg: docker_tls_clients has to be the name of a file in docker_tls_files, without a folder.
    quiet: true

# This task can show why a template or a certificate cannot be read. The next ones hide their errors.
- name: Read the templates and the certificates
  ansible.builtin.assert:
    that: docker_request | to_json | length > 0
    quiet: true

# The input of files/configure.py contains keys and passwords. Its output does not.
- name: Compare Docker's configuration with the role's
  ansible.builtin.command:
    argv: "{{ docker_program }}"
    stdin: "{{ {'modules': docker_modules, 'action': 'check', 'request': docker_request} | to_json }}"
  register: docker_checked
  no_log: true
  changed_when: false
  failed_when: false
  check_mode: false

- name: Check that the configuration has no conflicts
  ansible.builtin.assert:
    that: docker_checked.rc | default(1) == 0 and not docker_comparison.conflicts
    fail_msg: >-
      Docker on {{ inventory_hostname }} was not changed.
      {{ docker_comparison.conflicts | join(' ') if docker_checked.rc | default(1) == 0
         else docker_checked.stderr | default('') or docker_checked.msg | default('') }}
    quiet: true
  any_errors_fatal: true

- name: Write Docker's configuration
  ansible.builtin.command:
    argv: "{{ docker_program }}"
    stdin: "{{ {'modules': docker_modules, 'action': 'write', 'request': docker_request} | to_json }}"
  register: docker_written
  no_log: true
  changed_when: false
  failed_when: false
  when:
    - not ansible_check_mode and not docker_defers_files | bool
    - docker_comparison.files | length > 0 or not docker_comparison.is_recorded

- name: Configure Docker
  ansible.builtin.assert:
    that: docker_written.rc | default(0 if docker_written is skipped else 1) == 0
    fail_msg: "Docker's configuration cannot be written: {{ docker_written.stderr | default('') }}"
    success_msg: "{{ docker_comparison.files | join(', ') }}"
    quiet: true
  changed_when: docker_comparison.files | length > 0 and not docker_defers_files | bool
  register: docker_configured
