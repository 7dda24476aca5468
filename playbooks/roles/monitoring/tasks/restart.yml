---
# Unlike a handler, comparing file times also catches changes that an interrupted run has made.
- name: List what changed since the service started
  ansible.builtin.command: find {{ monitoring_files | join(' ') }} -cnewer /run/{{ monitoring_unit }}.started
  register: monitoring_newer
  changed_when: false
  failed_when: false
  check_mode: false

- name: Restart the service if it is outdated
  ansible.builtin.systemd_service:
    name: "{{ monitoring_unit }}"
    state: restarted
    daemon_reload: true
  when:
    - monitoring_newer.stdout | length > 0 or monitoring_newer.rc != 0
    - not ansible_check_mode
