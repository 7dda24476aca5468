---
- name: Install the program that registers services
  ansible.builtin.copy:
    src: register-services
    dest: /usr/local/sbin/register-services
    owner: root
    group: root
    mode: "0755"

- name: Create the folder for its token
  ansible.builtin.file:
    path: /etc/provision
    state: directory
    owner: root
    group: root
    mode: "0700"

- name: Write its token
  ansible.builtin.copy:
    content: "{{ consul_services_token if consul_secure | bool else '' }}\n"
    dest: /etc/provision/services.token
    owner: root
    group: root
    mode: "0600"
  diff: false
  no_log: true

- name: Create its service
  ansible.builtin.template:
    src: "{{ consul_templates }}/register-services.service.j2"
    dest: /etc/systemd/system/register-services.service
    owner: root
    group: root
    mode: "0644"
  register: consul_services_unit

- name: Start register-services
  ansible.builtin.systemd_service:
    name: register-services
    state: started
    enabled: true
    daemon_reload: true
  when: not ansible_check_mode or consul_services_unit is not changed

- name: List what changed since its service started
  ansible.builtin.command: >-
    find /usr/local/sbin/register-services /etc/provision/services.token
    /etc/systemd/system/register-services.service -cnewer /run/register-services/started
  register: consul_services_newer
  changed_when: false
  failed_when: false
  check_mode: false

- name: Restart its service if it is outdated
  ansible.builtin.systemd_service:
    name: register-services
    state: restarted
    daemon_reload: true
  when:
    - consul_services_newer.stdout | length > 0
    - not ansible_check_mode or consul_services_unit is not changed
