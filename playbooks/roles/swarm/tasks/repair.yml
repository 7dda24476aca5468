---
# Members that failed to join, or whose copy of the managers' data is damaged, do not come back by themselves.
# The managers that still answer have all data, so these members can leave and join again.
- name: List the swarm's nodes
  community.docker.docker_node_info:
  register: swarm_members
  run_once: true
  delegate_to: "{{ swarm_manager }}"

# The swarm knows its members by their host names, and a Docker with damaged data cannot tell its own.
- name: Read the host name
  ansible.builtin.command: cat /proc/sys/kernel/hostname
  register: swarm_host_name
  changed_when: false
  check_mode: false
  when: swarm_status.damaged

# Certificates, tasks and the managers' log are in subfolders. A node that has never reached a manager has none.
- name: Look for data of a swarm
  ansible.builtin.command:
    argv: [find, "{{ swarm_host.host_info.DockerRootDir }}/swarm/", -mindepth, "2", -print, -quit]
  register: swarm_data
  changed_when: false
  failed_when: false
  check_mode: false
  when: swarm_status.state in ['error', 'pending']

- name: Leave the swarm to join it again
  ansible.builtin.command: docker swarm leave --force
  changed_when: true
  when:
    - swarm_status.state in ['error', 'pending']
    - swarm_status.name in swarm_member_names or (swarm_data.rc == 0 and swarm_data.stdout == '')

- name: Set damaged data aside
  when:
    - swarm_status.damaged
    - swarm_host_name.stdout | default(none) in swarm_member_names
  block:
    - name: Stop Docker
      ansible.builtin.service:
        name: "{{ item }}"
        state: stopped
      loop: [docker.socket, docker.service]

    - name: Read Docker's configuration
      ansible.builtin.slurp:
        src: /etc/docker/daemon.json
      register: swarm_daemon_file
      failed_when: false

    - name: Rename the folder of the swarm's data
      ansible.builtin.shell:
        cmd: mv swarm "swarm-damaged-$(date +%s)"
        chdir: "{{ (swarm_daemon_file.content | default('e30=') | b64decode | from_json)['data-root'] | default('/var/lib/docker') }}"
        removes: swarm
      changed_when: true

    - name: Reset the start limit of Docker # noqa: command-instead-of-module
      ansible.builtin.command: systemctl reset-failed docker.socket docker.service
      changed_when: false
      failed_when: false

    - name: Start Docker without the damaged data
      ansible.builtin.service:
        name: docker
        state: started

- name: Read the swarm status of all nodes again
  ansible.builtin.import_tasks: status.yml
