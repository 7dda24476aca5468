- name: Restart sshd
  service: {name: ssh, state: restarted}
  loop: "{{ range(restarts | default(1)) | list }}"
