---
# After a few crashes systemd refuses to start a service for a minute.
- name: Reset the start limit of Docker # noqa: command-instead-of-module
  ansible.builtin.command: systemctl reset-failed docker.socket docker.service
  changed_when: false
  failed_when: false

- name: Start Docker
  ansible.builtin.service:
    name: docker
    state: started
  failed_when: false

# If a manager's data is damaged, Docker answers for some seconds after each start, until it hears from
# the leader. In check mode Docker may not be installed or running yet.
- name: Read the swarm status again
  community.docker.docker_host_info:
  register: swarm_host
  until: swarm_host is failed or swarm_settled
  retries: "{{ swarm_wait | int }}"
  delay: 1
  ignore_errors: true

# Use grep, because some builds of journalctl do not support --grep.
- name: Read Docker's last error # noqa: risky-shell-pipe
  ansible.builtin.shell: >-
    journalctl --unit docker --output cat --since -5min
    | grep -E 'level=(fatal|panic)|^failed to start daemon' | tail -n 1
  register: swarm_crash
  changed_when: false
  check_mode: false
  when: swarm_host is failed
