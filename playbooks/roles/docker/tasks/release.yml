---
# provision/agent/cluster/disk_notes.py writes these files.
- name: Let Docker start without the disks of services
  ansible.builtin.command:
    argv: [find, /usr/local/lib/systemd/system/docker.service.d, -name, "provision-disk-*", -print, -delete]
    removes: /usr/local/lib/systemd/system/docker.service.d
  register: docker_disks_released
  changed_when: "'provision-disk-' in docker_disks_released.stdout | default('')"

- name: Remove the role's settings and files
  ansible.builtin.command:
    argv: "{{ docker_program }}"
    stdin: "{{ {'modules': docker_modules, 'action': 'release', 'request': {'restart': docker_restart | bool}} | to_json }}"
  register: docker_released
  no_log: true  # The input is a long program.
  changed_when: docker_released.rc | default(1) == 0 and (docker_released.stdout | from_json).files | length > 0
  failed_when: false
  throttle: 1

- name: Check that Docker has its original configuration
  ansible.builtin.assert:
    that: docker_released is skipped or docker_released.rc | default(1) == 0
    fail_msg: "{{ docker_released.stderr | default('') or docker_released.msg | default('') }}"
    quiet: true
