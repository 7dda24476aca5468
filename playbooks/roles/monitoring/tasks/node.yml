---
# The configuration comes before the package, which otherwise listens on every address when it first starts.
- name: Set node exporter's listen address
  ansible.builtin.copy:
    content: |
      # Written by role monitoring.
      ARGS="--web.listen-address=127.0.0.1:9100 --collector.textfile.directory={{ monitoring_textfiles }}"
    dest: /etc/default/prometheus-node-exporter
    owner: root
    group: root
    mode: "0644"

- name: Install node exporter
  ansible.builtin.apt:
    name: [prometheus-node-exporter, openssl]
    install_recommends: false
    update_cache: true
    cache_valid_time: 3600
    lock_timeout: 600

# In check mode the package may not be installed yet, so its group may be missing.
- name: Check whether node exporter's group exists
  ansible.builtin.command: getent group prometheus
  register: monitoring_group
  changed_when: false
  failed_when: false
  check_mode: false

- name: Export the node's metrics
  when: monitoring_group.rc == 0
  block:
    - name: Create the folder for the Consul token
      ansible.builtin.file:
        path: /etc/prometheus
        state: directory
        owner: root
        group: root
        mode: "0755"

    - name: Write the Consul token
      ansible.builtin.copy:
        content: "{{ monitoring_token }}"
        dest: /etc/prometheus/consul.token
        owner: root
        group: prometheus
        mode: "0640"
      diff: false
      no_log: true

    - name: Install the module that assesses services
      ansible.builtin.copy:
        src: service_state.py
        dest: /usr/local/lib/provision/
        owner: root
        group: root
        mode: "0644"
        directory_mode: "0755"

    - name: Install the programs
      ansible.builtin.copy:
        src: "{{ item }}"
        dest: "/usr/local/sbin/{{ item }}"
        owner: root
        group: root
        mode: "0755"
      loop: [metrics-gate, certificate-expiry, swarm-metrics]

    - name: Create the services
      ansible.builtin.template:
        src: "{{ monitoring_templates }}/{{ item }}.j2"
        dest: "/etc/systemd/system/{{ item }}"
        owner: root
        group: root
        mode: "0644"
      loop: [metrics-gate.service, certificate-expiry.service, certificate-expiry.timer, provision-swarm-metrics.service, provision-swarm-metrics.timer]

    - name: Record when node exporter starts
      ansible.builtin.import_tasks: record_start.yml
      vars:
        monitoring_unit: prometheus-node-exporter

    - name: Start the metrics services
      ansible.builtin.systemd_service:
        name: "{{ item }}"
        state: started
        enabled: true
        daemon_reload: true
      loop: [prometheus-node-exporter.service, metrics-gate.service, certificate-expiry.timer, provision-swarm-metrics.timer]
      when: not ansible_check_mode

    - name: Restart node exporter if it is outdated
      ansible.builtin.include_tasks: restart.yml
      vars:
        monitoring_unit: prometheus-node-exporter
        monitoring_files: [/etc/default/prometheus-node-exporter]

    - name: Restart the gate if it is outdated
      ansible.builtin.include_tasks: restart.yml
      vars:
        monitoring_unit: metrics-gate
        monitoring_files: [/usr/local/sbin/metrics-gate, /etc/systemd/system/metrics-gate.service]

    # A timer exports the dates every hour. New certificates should not wait for it.
    - name: List certificates that changed since the last export
      ansible.builtin.command: >-
        find {{ monitoring_certificates.values() | join(' ') }} /etc/systemd/system/certificate-expiry.service
        -cnewer {{ monitoring_textfiles }}/certificates.prom
      register: monitoring_renewed
      changed_when: false
      failed_when: false
      check_mode: false

    - name: Export the expiry dates of the certificates
      ansible.builtin.systemd_service:
        name: certificate-expiry
        state: restarted
      when:
        - monitoring_renewed.stdout | length > 0 or 'certificates.prom' in monitoring_renewed.stderr
        - not ansible_check_mode
