---
# The socket unit opens the port, and dockerd uses TLS on it. An option in the service's command line would not work
# with all packages, and `hosts` in daemon.json conflicts with that command line.
- name: Create the folders for systemd drop-in files
  ansible.builtin.file:
    path: "/etc/systemd/system/{{ item.unit }}.d"
    state: directory
    owner: root
    group: root
    mode: "0755"
  loop: "{{ docker_unit_additions | selectattr('wanted') | list }}"
  loop_control:
    label: "{{ item.unit }}"

# Only root can read the file, because it can contain a proxy's password and a Consul token.
- name: Write Docker's environment variables
  ansible.builtin.template:
    src: "{{ docker_templates }}/docker-environment.j2"
    dest: /etc/docker/environment
    owner: root
    group: root
    mode: "0600"
  when: docker_effective_environment | length > 0
  diff: false
  register: docker_environment_written

- name: Write the drop-in files
  ansible.builtin.template:
    src: "{{ docker_templates }}/docker-{{ item.name }}.conf.j2"
    dest: "/etc/systemd/system/{{ item.unit }}.d/{{ item.name }}.conf"
    owner: root
    group: root
    mode: "0644"
  loop: "{{ docker_unit_additions | selectattr('wanted') | list }}"
  loop_control:
    label: "{{ item.unit }}: {{ item.name }}"
  register: docker_units_added

- name: Remove unused drop-in files
  ansible.builtin.file:
    path: "/etc/systemd/system/{{ item.unit }}.d/{{ item.name }}.conf"
    state: absent
  loop: "{{ docker_unit_additions | rejectattr('wanted') | list }}"
  loop_control:
    label: "{{ item.unit }}: {{ item.name }}"
  register: docker_units_removed

- name: Remove unused environment variables
  ansible.builtin.file:
    path: /etc/docker/environment
    state: absent
  when: docker_effective_environment | length == 0
