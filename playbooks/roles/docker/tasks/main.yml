---
- name: Check that the role supports the system
  ansible.builtin.import_tasks: supported.yml

- name: Read the installed version of Docker
  ansible.builtin.command: dockerd --version
  register: docker_version_output
  changed_when: false
  failed_when: false
  check_mode: false

- name: Check the requirements of the cluster store
  ansible.builtin.include_tasks: cluster_store.yml
  when: docker_cluster_store | length > 0

- name: Find out where Docker comes from
  ansible.builtin.import_tasks: origin.yml

- name: Choose the source of Docker
  ansible.builtin.include_tasks: source.yml
  when: docker_source != 'auto' or docker_version_output.rc != 0

# The configuration comes before the package, which starts Docker when it is installed.
- name: Merge the role's configuration into the node's
  ansible.builtin.import_tasks: configure.yml

# Node images do not contain this file, so nodes that already have Docker need it too.
- name: Give apt the password of Docker's repository
  ansible.builtin.copy:
    content: |
      machine {{ docker_public_url }}
      login {{ docker_credentials.partition(':')[0] | replace('+', '%2B') | urldecode }}
      password {{ docker_credentials.partition(':')[2] | replace('+', '%2B') | urldecode }}
    dest: /etc/apt/auth.conf.d/provision-docker.conf
    owner: root
    group: root
    mode: "0600"
  diff: false
  when:
    - docker_credentials | length > 0 and not docker_other_entries
    - docker_chosen_source | default(docker_node_source) == 'docker-ce'

- name: Install Docker
  ansible.builtin.include_tasks: install.yml
  when: docker_source != 'auto' or docker_version_output.rc != 0

- name: Report that the installed version is kept
  ansible.builtin.debug:
    msg: >-
      warning: {{ inventory_hostname }} keeps Docker {{ docker_installed_version }}, because
      docker_version={{ docker_version }} applies only to new installations
  when:
    - docker_wanted_version | length > 0 and docker_installed_version != '0'
    - docker_source in ['auto', docker_node_source]
    - not docker_has_wanted_version | bool

# If the kernel uses AppArmor, Docker cannot start containers without apparmor_parser, which its package only
# recommends.
- name: Check whether the kernel uses AppArmor
  ansible.builtin.command:
    cmd: cat /sys/module/apparmor/parameters/enabled
    removes: /sys/kernel/security/apparmor
  register: docker_apparmor
  changed_when: false
  failed_when: false
  check_mode: false

- name: Install AppArmor's parser
  ansible.builtin.apt:
    name: apparmor
    install_recommends: false
    cache_valid_time: "{{ omit if 'has apparmor' in docker_origin.stdout_lines else 3600 }}"
    lock_timeout: 600
  when: docker_apparmor.stdout == 'Y'

- name: Install Docker's SDK for Python
  ansible.builtin.apt:
    name: [python3-docker, python3-requests]
    install_recommends: false
    update_cache: true
    cache_valid_time: 3600
    lock_timeout: 600
  when:
    - docker_python_sdk | bool
    - "['has python3-docker', 'has python3-requests'] is not subset(docker_origin.stdout_lines)"

- name: Run Docker with this configuration
  when: docker_start | bool
  block:
    - name: Start Docker
      ansible.builtin.service:
        name: docker
        state: started
        enabled: true
      failed_when: false
      when: not ansible_check_mode or docker_version_output.rc == 0

    # Docker writes its PID file when it starts. Comparing file times also detects changes from an interrupted run.
    - name: Compare the running Docker with its configuration  # noqa: command-instead-of-module
      ansible.builtin.shell:
        cmd: |
          systemctl is-active --quiet docker.service || exit 3
          find {{ docker_configuration | join(' ') }} -cnewer /var/run/docker.pid 2>/dev/null
          {{ lookup('ansible.builtin.file', role_path ~ '/files/closed-ports') }}
      register: docker_outdated
      changed_when: false
      failed_when: false
      check_mode: false

    # provision reads this fact. Check mode writes no files, so it uses the comparison instead.
    - name: Note whether Docker needs a restart
      ansible.builtin.set_fact:
        docker_needs_restart: "{{ docker_is_outdated | bool }}"
      changed_when: docker_is_outdated | bool

    # A Docker that did not start has no containers to protect, and gets its previous configuration back.
    - name: Restart Docker if it is outdated or did not start
      ansible.builtin.include_tasks: restart.yml
      when:
        - not ansible_check_mode
        - docker_outdated.rc != 0 or (docker_needs_restart | bool and docker_restart | bool)

    - name: Forget the previous configuration
      ansible.builtin.file:
        path: /var/lib/provision/docker/previous.json
        state: absent
      changed_when: false
      when: not docker_needs_restart | bool

    - name: Wait until Docker answers
      ansible.builtin.uri:
        url: http://localhost/_ping
        unix_socket: /var/run/docker.sock
        use_proxy: false
      register: docker_response
      until: docker_response is not failed
      retries: 30
      delay: 1
