- name: Restart sshd
  service: {name: ssh, state: restarted}
