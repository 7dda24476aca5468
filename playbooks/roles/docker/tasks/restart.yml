---
# The node finishes the restart, and the rollback if Docker does not start, even if the controller is killed. One host
# restarts at a time, so that a swarm keeps its quorum.
- name: Restart Docker, or put its previous configuration back
  ansible.builtin.command:
    argv: "{{ docker_program }}"
    stdin: "{{ {'modules': docker_modules, 'action': 'restart', 'request': none} | to_json }}"
  register: docker_restarted
  no_log: true  # The input is a long program.
  changed_when: true
  failed_when: false
  throttle: 1

- name: Check that Docker has started
  ansible.builtin.assert:
    that: docker_restarted is skipped or docker_restarted.rc | default(1) == 0
    fail_msg: "{{ docker_restarted.stderr | default('') or docker_restarted.msg | default('') }}"
    quiet: true
