- name: Configure sshd
  lineinfile: {path: /etc/ssh/sshd_config, regexp: "^#?{{ item.split()[0] }} ", line: "{{ item }}"}
  loop: [PermitRootLogin no, "Port {{ ssh_port | default(22) }}"]
  notify: Restart sshd
- {name: Run once, shell: echo converge >> /etc/steps, tags: molecule-idempotence-notest}
- {name: Never run, fail: {}, tags: molecule-notest}
