---
# The configuration comes before the package, which otherwise listens on every address when it first starts.
- name: Set Prometheus's listen address
  ansible.builtin.copy:
    content: |
      # Written by role monitoring.
      ARGS="--web.listen-address={{ monitoring_prometheus_address }} --storage.tsdb.retention.time={{ monitoring_retention }}"
    dest: /etc/default/prometheus
    owner: root
    group: root
    mode: "0644"

- name: Install Prometheus
  ansible.builtin.apt:
    name: prometheus
    install_recommends: false
    update_cache: true
    cache_valid_time: 3600
    lock_timeout: 600

- name: Check whether Prometheus is installed
  ansible.builtin.command: promtool --version
  register: monitoring_prometheus_version
  changed_when: false
  failed_when: false
  check_mode: false

# In check mode Prometheus may not be installed yet, so there is nothing to compare.
- name: Configure Prometheus
  when: monitoring_prometheus_version.rc == 0
  block:
    - name: Create the folder for alert rules
      ansible.builtin.file:
        path: /etc/prometheus/rules
        state: directory
        owner: root
        group: root
        mode: "0755"

    - name: Write the alert rules
      ansible.builtin.template:
        src: "{{ monitoring_templates }}/alerts.yml.j2"
        dest: /etc/prometheus/rules/provision.yml
        owner: root
        group: root
        mode: "0644"
        validate: promtool check rules %s

    - name: Write the configuration
      ansible.builtin.template:
        src: "{{ monitoring_templates }}/prometheus.yml.j2"
        dest: /etc/prometheus/prometheus.yml
        owner: root
        group: root
        mode: "0644"
        validate: promtool check config %s

    - name: Record when Prometheus starts
      ansible.builtin.import_tasks: record_start.yml
      vars:
        monitoring_unit: prometheus

    - name: Start Prometheus
      ansible.builtin.systemd_service:
        name: prometheus
        state: started
        enabled: true
        daemon_reload: true
      when: not ansible_check_mode

    - name: Restart Prometheus if it is outdated
      ansible.builtin.include_tasks: restart.yml
      vars:
        monitoring_unit: prometheus
        monitoring_files: [/etc/default/prometheus, /etc/prometheus/prometheus.yml, /etc/prometheus/rules]

    - name: Wait until Prometheus answers
      ansible.builtin.uri:
        url: "http://{{ monitoring_prometheus_address }}/-/ready"
        use_proxy: false
        timeout: 10
      register: monitoring_ready
      until: monitoring_ready.status == 200
      retries: 60
      delay: 1
      when: not ansible_check_mode
