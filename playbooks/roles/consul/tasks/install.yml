---
- name: Check that the role supports the system
  ansible.builtin.import_tasks: supported.yml

- name: Read the installed version of Consul
  ansible.builtin.import_tasks: version.yml

- name: Look for an existing Consul
  ansible.builtin.import_tasks: existing.yml

- name: Create Consul's group
  ansible.builtin.group:
    name: consul
    system: true

- name: Create Consul's user
  ansible.builtin.user:
    name: consul
    group: consul
    system: true
    home: "{{ consul_data_dir }}"
    create_home: false
    shell: /usr/sbin/nologin
  when: not consul_found.has_user

# A Consul that others set up keeps its program and service until adopt.yml replaces the service.
- name: Install the program and its service
  when: consul_found.origin != 'foreign'
  block:
    - name: Keep the original files
      ansible.builtin.import_tasks: originals.yml

    - name: Install the program
      ansible.builtin.include_tasks: source.yml
      when: consul_source != 'auto' or not consul_installed_version or consul_version | string | length > 0

    # This comes after the installation, because the package sets different permissions.
    - name: Create Consul's directories
      ansible.builtin.file:
        path: "{{ item.path }}"
        state: directory
        owner: "{{ item.owner }}"
        group: consul
        mode: "0750"
      loop:
        - {path: /etc/consul.d, owner: root}
        - {path: "{{ consul_data_dir }}", owner: consul}
      loop_control:
        label: "{{ item.path }}"
      when: item.owner == 'root' or not consul_found.adopted  # An adopted folder may also hold other files.

    - name: Keep the files with which Consul runs, for a rollback
      ansible.builtin.command:
        argv: "{{ consul_node_command }}"
        stdin: "{{ consul_node_input | to_json }}"
      vars:
        consul_call: service.prepare
        consul_arguments: {files: {}, data_dir: "", check: false}
      changed_when: false
      no_log: true
      when: consul_found.running

    - name: Create the service
      ansible.builtin.template:
        src: "{{ consul_templates }}/consul.service.j2"
        dest: /etc/systemd/system/consul.service
        owner: root
        group: root
        mode: "0644"
      register: consul_unit

    - name: Enable the service
      ansible.builtin.systemd_service:
        name: consul
        enabled: true
        daemon_reload: "{{ consul_unit is changed }}"
      when: not ansible_check_mode or consul_installed_version | length > 0
